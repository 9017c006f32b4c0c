/**
 * The warning about a URL that names a schema as other clients expect it, such as Prisma's
 * `?schema=staging`. Only the option `schema` chooses one here, so two apps whose URLs differ in
 * nothing else share their data. The same holds for a `schema` with a variable that nothing has
 * expanded.
 *
 * @module
 */

import type { Logger } from "../../base/platform/logger.ts";

/** The parameters of Prisma, JDBC, pgx and others, such as `currentSchema` and `search_path`. */
const PARAMETER = /^(?:(?:current_?)?schema|search_?path)$/i;
/** The setting among the server's command-line options, as in `-c search_path=staging`. */
const SERVER_OPTION = /(?:-c\s*|--)search[_-]path=(\S*)/i;
/** Schemas that tell no two apps apart: the defaults of PostgreSQL, and that of this package. */
const USUAL = ["", "public", "$user", "pulsing"];
/** A variable of a shell or template, as in `${STAGE}`, `app_$STAGE`, `%STAGE%` or `{{stage}}`. */
const VARIABLE = /\$[{(]|(?<![a-zA-Z\d])\$[A-Z_]|%\w+%|\{\{/;

/** The warnings that this process has logged. All classes and queues may share one URL. */
const logged = new Set<string>();

/**
 * Makes the warning for options that lack a `schema`. It shows no value of the URL.
 *
 * @param settings Those of the URL.
 * @param serverOptions The URL's `options`, or `PGOPTIONS`.
 * @returns `undefined` if nothing names an unusual schema.
 */
export function ignoredSchemaWarning(
  settings: ReadonlyMap<string, string>,
  serverOptions: string = "",
): string | undefined {
  const paths = [...settings].filter(([name]) => PARAMETER.test(name));
  paths.push(["search_path", SERVER_OPTION.exec(serverOptions)?.[1] ?? ""]);
  const [name] = paths.find(([, path]) => !USUAL.includes(firstSchemaOf(path))) ?? [];
  if (name === undefined) return undefined;
  return `the "${name}" of the PostgreSQL connection is ignored: the data so far is in the schema ` +
    '"pulsing", which all apps on this database share. Set the option "schema", to "pulsing" to ' +
    "keep that data, or to another name to start empty, as in PULSING_STORAGE=" +
    `'{"backend":"postgres","backendOptions":{"url":"postgresql://…","schema":"staging"}}'`;
}

/** Makes the warning for a `schema` whose name has a variable; `undefined` if it has none. */
export function unexpandedSchemaWarning(schema: string): string | undefined {
  if (!VARIABLE.test(schema)) return undefined;
  return `variables are not expanded in the PostgreSQL schema "${schema}": all apps with this ` +
    "setting share the schema of that very name. Write the value to start empty, or stop all " +
    "nodes and rename the schema first to keep its data";
}

/** Logs the warning of checked options, if they have one, once for each database. */
export function logIgnoredSchema(
  { address, schemaWarning }: { address: string; schemaWarning: string | undefined },
  logger: Logger,
): void {
  if (schemaWarning === undefined || logged.has(address)) return;
  logged.add(address);
  logger.warn(schemaWarning, { address });
}

/** A search path is a list, and new tables go into its first schema. */
function firstSchemaOf(path: string): string {
  return path.replace(/,.*|["'\\\s]/gs, "");
}
