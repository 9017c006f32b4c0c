/**
 * What JSR serves of a package: its sources for Deno, and a compiled package for npm clients.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import config from "../../../deno.json" with { type: "json" };
import { Project } from "./project.ts";

/** The answers of a registry, by the paths of their URLs. */
export type Answers = ReadonlyMap<string, string | Uint8Array>;

/** The name that JSR gives the package on its npm side. */
export const NPM_NAME = "@jsr/pulsing__core";

/** Long ago, since clients can be set to refuse new versions. */
const PUBLISHED_AT = "2026-01-01T00:00:00.000Z";

const IMPORTED = /(?<=\b(?:from |import |import\()")[^"\n]+(?=")/g;

const { version, exports } = config;
const imports: Readonly<Record<string, string>> = config.imports;

/** The side for Deno: each file by itself, and a list of their checksums. */
export function sourceAnswers(checkout: Project): Answers {
  const files = [...publishedFiles(checkout)];
  const manifest = Object.fromEntries(files.map(([path, text]) => [`/${path}`, {
    size: new TextEncoder().encode(text).length,
    checksum: `sha256-${createHash("sha256").update(text).digest("hex")}`,
  }]));
  const versions = { [version]: { createdAt: PUBLISHED_AT } };
  const base = `/${config.name}`;
  return new Map([
    [`${base}/meta.json`, JSON.stringify({ latest: version, versions })],
    [`${base}/${version}_meta.json`, JSON.stringify({ manifest, exports })],
    ...files.map(([path, text]) => [`${base}/${version}/${path}`, text] as const),
  ]);
}

/**
 * The side for npm clients, with the compiled files of `deno pack` in the layout of JSR.
 *
 * Sources lie beside the compiled files, and types are in `_dist`. As on JSR, a file that no visible
 * import reaches is not compiled.
 */
export async function npmAnswers(checkout: Project, work: Project, url: string): Promise<Answers> {
  const options = ["--allow-dirty", "--no-source-maps", "-o", join(work.path, "deno.tgz")];
  await checkout.run(Deno.execPath(), "pack", ...options);
  await work.run("tar", "-xzf", "deno.tgz");
  const compiled = filesIn(join(work.path, "package"));
  const { dependencies } = JSON.parse(compiled.get("package.json") ?? "");
  const facts = { name: NPM_NAME, version, dependencies };
  const folder = new Project(join(work.path, "jsr", "package"), {});
  folder.write(Object.fromEntries(publishedFiles(checkout)));
  for (const [path, text] of compiled) {
    folder.write({ [path.endsWith(".d.ts") ? `_dist/${path}` : path]: text });
  }
  folder.write({ "package.json": { ...facts, type: "module", exports: compiledExports() } });
  await work.run("tar", "-czf", "jsr.tgz", "-C", "jsr", "package");
  const tarball = readFileSync(join(work.path, "jsr.tgz"));
  const integrity = `sha512-${createHash("sha512").update(tarball).digest("base64")}`;
  const listing = JSON.stringify({
    name: NPM_NAME,
    "dist-tags": { latest: version },
    versions: { [version]: { ...facts, dist: { tarball: `${url}core.tgz`, integrity } } },
    time: { [version]: PUBLISHED_AT },
  });
  return new Map<string, string | Uint8Array>([[`/${NPM_NAME}`, listing], ["/core.tgz", tarball]]);
}

function compiledExports(): object {
  return Object.fromEntries(
    Object.entries(exports).map(([name, path]) => {
      const stem = path.slice("./".length, -".ts".length);
      return [name, { types: `./_dist/${stem}.d.ts`, default: `./${stem}.js` }];
    }),
  );
}

/** As `deno publish` uploads them: names of the import map are replaced by what they stand for. */
function publishedFiles(checkout: Project): ReadonlyMap<string, string> {
  const isPublished = (path: string) => config.publish.include.some((one) => path.startsWith(one));
  return new Map(
    [...filesIn(checkout.path, isPublished)]
      .map(([path, text]) => [path, text.replace(IMPORTED, mapped)]),
  );
}

/** An entry of the import map also covers the paths into its package, such as `hono/cors`. */
function mapped(specifier: string): string {
  return specifier.replace(/^(?:@[^/]+\/)?[^/]+/, (name) => imports[name] ?? name);
}

function filesIn(
  folder: string,
  isWanted: (path: string) => boolean = () => true,
): ReadonlyMap<string, string> {
  return new Map(
    readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => relative(folder, join(parentPath, name)))
      .filter(isWanted)
      .map((path) => [path, readFileSync(join(folder, path), "utf8")]),
  );
}
