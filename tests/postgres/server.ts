/**
 * A real PostgreSQL server and a real PgBouncer, where they are installed.
 *
 * The variable `PULSING_TEST_POSTGRES` names another folder with `initdb` and `postgres`.
 */

import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { existsSync, readdirSync, realpathSync } from "node:fs";
import { mkdtemp, rename, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import type { NodeId } from "../../lib/base/address.ts";
import { PostgresClient } from "../../lib/databases/postgres/client.ts";
import { postgresOptions } from "../../lib/databases/postgres/options.ts";
import type { Row, Statement } from "../../lib/databases/postgres/statement.ts";
import { systemClock } from "../../lib/base/platform/clock.ts";
import { silentLogger } from "../../lib/base/platform/logger.ts";
import { type TemporaryFolder, temporaryFolder } from "../tools/temporary_folder.ts";
import { freePort } from "../transports/loopback.ts";

/** The password of the superuser "postgres". It has what a URL must encode. */
export const PASSWORD = "s3cret/@:?#% word";

/** The settings of a client that uses tables of the test without naming their schema. */
export const IN_PUBLIC = { search_path: "public" } as const;

const DEBIAN = "/usr/lib/postgresql";
const MAX_LOG_LENGTH = 1_000_000;

const programs = process.env["PULSING_TEST_POSTGRES"] || folderOf(
  "initdb",
  existsSync(DEBIAN) ? readdirSync(DEBIAN).sort().map((one) => join(DEBIAN, one, "bin")) : [],
);
const bouncers = folderOf("pgbouncer", ["/usr/sbin"]);

/** Why there is none; `undefined` where one can be started. */
export const whyNoPostgres: string | undefined = programs === undefined
  ? "no PostgreSQL server is installed, apt-get install postgresql"
  : undefined;

/** Why there is none; `undefined` where one can be started. */
export const whyNoPgBouncer: string | undefined = whyNoPostgres ??
  (bouncers === undefined ? "no PgBouncer is installed, apt-get install pgbouncer" : undefined);

/** Why there is no PgBouncer with `max_prepared_statements`; `undefined` if there is one. */
export function whyNoTrackingPgBouncer(): string | undefined {
  if (whyNoPgBouncer !== undefined) return whyNoPgBouncer;
  const version = execFileSync(`${bouncers}/pgbouncer`, ["--version"], { encoding: "utf8" });
  const isOld = /^PgBouncer 1\.(1?\d|20)\./.test(version);
  return isOld ? "PgBouncer is older than 1.21, put a newer one first on the PATH" : undefined;
}

/** Neither program runs as root. */
const NOBODY = 65_534;
const isRoot = process.getuid?.() === 0;
const UNPRIVILEGED = isRoot
  ? ["setpriv", `--reuid=${NOBODY}`, `--regid=${NOBODY}`, "--clear-groups"]
  : [];

/** Settings of `postgresql.conf`, or of the section `[pgbouncer]`. */
export type Settings = Readonly<Record<string, string | number>>;

/** A killed process loses nothing without `fsync`, only a machine does. */
const SETTINGS: Settings = {
  listen_addresses: "127.0.0.1",
  unix_socket_directories: "",
  fsync: "off",
  shared_buffers: "16MB",
  max_connections: 50,
  // These are files in the server's folder, so a kill leaves none behind.
  dynamic_shared_memory_type: "mmap",
};

/** A program that listens on a port of the loopback, the same after a restart. */
abstract class Listener implements AsyncDisposable {
  readonly port: number;
  /** The signal that ends the program. SIGQUIT needs a handler, since background jobs ignore it. */
  readonly lastSignal: "SIGKILL" | "SIGQUIT" = "SIGKILL";
  readonly #folder: TemporaryFolder;
  #child: ChildProcess | undefined;
  #ended: Promise<unknown> = Promise.resolve();
  #log = "";

  constructor(folder: TemporaryFolder, port: number) {
    this.#folder = folder;
    this.port = port;
  }

  /** `host:port`. */
  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** The URL of the superuser. */
  get url(): string {
    return urlOf(this.address);
  }

  /** The folder with its files. */
  get path(): string {
    return this.#folder.path;
  }

  /** The end of what it has logged since its last start. */
  get log(): string {
    return this.#log;
  }

  /** Runs statements in one transaction as the superuser, and returns the rows of the last. */
  async sql(...statements: (string | Statement)[]): Promise<readonly Row[]> {
    const node = { nodeId: "test" as NodeId, clock: systemClock, logger: silentLogger };
    const client = new PostgresClient(
      postgresOptions({ url: this.url, requestTimeoutMs: 120_000 }, new Map()),
      node,
      IN_PUBLIC,
    );
    try {
      const all = statements.map((one): Statement => typeof one === "string" ? [one] : one);
      return (await client.write(all)).results.at(-1)?.rows ?? [];
    } finally {
      await client.close();
    }
  }

  /** Stops all its processes where they are. Connections stay open and silent. */
  freeze(): void {
    this.#signalAll("SIGSTOP");
  }

  thaw(): void {
    this.#signalAll("SIGCONT");
  }

  /** Ends all its processes with `kill -9`. */
  async kill(): Promise<void> {
    this.#signalAll("SIGKILL");
    await this.#ended;
  }

  /** Shuts it down in order, without waiting for its clients. */
  async stop(): Promise<void> {
    this.thaw();
    if (this.#pid !== undefined) process.kill(this.#pid, "SIGINT");
    await this.#ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.thaw();
    if (this.#pid !== undefined) process.kill(this.#pid, this.lastSignal);
    await this.#ended;
    await this.#folder[Symbol.asyncDispose]();
  }

  /** Starts the program, and waits for a line of its log. */
  async launch(command: readonly string[], ready: RegExp): Promise<void> {
    const [program = "", ...args] = [...UNPRIVILEGED, ...command];
    const child = this.#child = spawn(program, args, {
      cwd: this.path,
      stdio: ["ignore", "ignore", "pipe"],
    });
    // The pipe closes when the last of its processes has ended.
    this.#ended = new Promise((resolve) => child.once("close", resolve));
    this.#log = "";
    await new Promise<void>((resolve, reject) => {
      child.stderr.on("data", (piece) => {
        this.#log = (this.#log + piece).slice(-MAX_LOG_LENGTH);
        if (ready.test(this.#log)) resolve();
      });
      child.once("error", reject);
      child.once("close", () => reject(new Error(`Cannot start ${command[0]}: ${this.#log}`)));
    });
  }

  get #pid(): number | undefined {
    const child = this.#child;
    return child?.exitCode === null && child.signalCode === null ? child.pid : undefined;
  }

  /** Each process of PostgreSQL has a group of its own, so they are found by their parent. */
  #signalAll(name: "SIGKILL" | "SIGSTOP" | "SIGCONT"): void {
    const parent = this.#pid;
    if (parent === undefined) return;
    signal(parent, "SIGSTOP"); // so that it starts no more
    const table = execFileSync("ps", ["-A", "-o", "pid=,ppid="], { encoding: "utf8" });
    for (
      const [pid, ppid] of table.split("\n").map((line) => line.trim().split(/\s+/).map(Number))
    ) {
      if (ppid === parent && pid !== undefined) signal(pid, name);
    }
    signal(parent, name);
  }
}

/** A server of its own, with the database "postgres". Its data ends with it. */
export class PostgresProcess extends Listener {
  /** Unlike SIGKILL, this lets PostgreSQL give its shared memory back. */
  override readonly lastSignal = "SIGQUIT";
  #settings: Settings = {};

  static async start(settings?: Settings): Promise<PostgresProcess> {
    const server = new PostgresProcess(await temporaryFolder(), await freePort());
    return await server.#begin(settings, ["cp", "-Rp", await template()]);
  }

  /** Its data directory. */
  get data(): string {
    return join(this.path, "data");
  }

  /** Kills it if it runs, and starts it again with its data. Call `stop` first for a clean restart. */
  async restart(settings: Settings = this.#settings): Promise<void> {
    await this.kill();
    await rm(join(this.data, "postmaster.pid"), { force: true });
    const all = Object.entries({ ...SETTINGS, port: this.port, ...this.#settings = settings });
    const args = all.flatMap(([name, value]) => ["-c", `${name}=${value}`]);
    await this.launch(
      [`${programs}/postgres`, "-D", this.data, ...args],
      /ready to accept.* connections/,
    );
  }

  /** Runs a script with `psql` as the superuser, outside of a transaction. */
  async psql(script: string): Promise<void> {
    const file = await this.file("script.sql", script);
    await run(`${programs}/psql`, "-Xq", "-v", "ON_ERROR_STOP=1", "-f", file, this.url);
  }

  /** Returns a script for {@link psql} that makes the database's schemas again, with their rows. */
  async dump(): Promise<string> {
    const args = ["--no-owner", "--no-privileges", this.url];
    return (await promisify(execFile)(`${programs}/pg_dump`, args, { maxBuffer: Infinity })).stdout;
  }

  /**
   * Vacuums tables, so that their files shrink once no snapshot needs the deleted rows.
   *
   * A vacuum skips a page that the server is just writing. By default, later ones leave the pointers
   * of so few dead rows in place, and a file is never cut before a page that has one.
   */
  async vacuum(...tables: string[]): Promise<void> {
    await this.psql(`VACUUM (INDEX_CLEANUP ON) ${tables.join()}`);
  }

  /** Ends the connections of all clients, as an administrator would. */
  async endSessions(): Promise<void> {
    await this.sql(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`);
  }

  /** Starts a standby that follows it. */
  async standby(): Promise<PostgresProcess> {
    const standby = new PostgresProcess(await temporaryFolder(), await freePort());
    return await standby.#begin({}, [
      `${programs}/pg_basebackup`,
      "-RN",
      "-cfast",
      "-d",
      this.url,
      "-D",
    ]);
  }

  /** Starts a primary from a physical copy, as a snapshot or a promoted standby that lags is. */
  async copy(): Promise<PostgresProcess> {
    const copy = new PostgresProcess(await temporaryFolder(), await freePort());
    return await copy.#begin({}, [
      `${programs}/pg_basebackup`,
      "-N",
      "-cfast",
      "-d",
      this.url,
      "-D",
    ]);
  }

  /** Makes its commits wait for any standby, or for none. */
  async waitForStandby(waits: "always" | "never"): Promise<void> {
    const names = waits === "always" ? "*" : "";
    await this.psql(
      `ALTER SYSTEM SET synchronous_standby_names = '${names}'; SELECT pg_reload_conf()`,
    );
    // The checkpointer passes the setting on to the sessions.
    await this.psql("CHECKPOINT");
  }

  /** Writes a file that only the server may read, such as a key, and returns its path. */
  async file(name: string, text: string): Promise<string> {
    const path = join(this.data, name);
    await writeFile(path, text, { mode: 0o600 });
    await giveAway(path);
    return path;
  }

  /** @param copy A command that makes the data directory, whose path is added to it. */
  async #begin(settings: Settings | undefined, copy: readonly string[]): Promise<this> {
    try {
      await run(...copy, this.data);
      await giveAway(this.path);
      await this.restart(settings);
      return this;
    } catch (error) {
      await this[Symbol.asyncDispose]();
      throw error;
    }
  }
}

/** A PgBouncer in transaction mode. It hands each transaction to another connection if it can. */
export class PgBouncerProcess extends Listener {
  static async start(server: { port: number }, settings: Settings = {}): Promise<PgBouncerProcess> {
    const bouncer = new PgBouncerProcess(await temporaryFolder(), await freePort());
    const all = {
      listen_addr: "127.0.0.1",
      listen_port: bouncer.port,
      unix_socket_dir: "",
      auth_type: "scram-sha-256",
      auth_file: "users.txt",
      pool_mode: "transaction",
      default_pool_size: 5,
      server_round_robin: 1,
      server_login_retry: 1,
      log_connections: 0,
      log_disconnections: 0,
      ...settings,
    };
    const lines = Object.entries(all).map(([name, value]) => `${name} = ${value}`);
    const config = [
      "[databases]",
      `* = host=127.0.0.1 port=${server.port}`,
      "[pgbouncer]",
      ...lines,
    ];
    try {
      await writeFile(join(bouncer.path, "pgbouncer.ini"), `${config.join("\n")}\n`);
      await writeFile(join(bouncer.path, "users.txt"), `"postgres" "${PASSWORD}"\n`);
      await giveAway(bouncer.path);
      await bouncer.restart();
      return bouncer;
    } catch (error) {
      await bouncer[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Kills it if it runs, and starts it again. */
  async restart(): Promise<void> {
    await this.kill();
    await this.launch([`${bouncers}/pgbouncer`, "pgbouncer.ini"], /process up/);
  }
}

/** The URL of the database "postgres" at a `host:port`. */
export function urlOf(address: string, user = "postgres", password: string = PASSWORD): string {
  return `postgresql://${encodeURIComponent(user)}:${
    encodeURIComponent(password)
  }@${address}/postgres`;
}

/** A data directory that servers copy. It is made once for each machine, since that takes seconds. */
async function template(): Promise<string> {
  const name = `pulsing-initdb-${process.getuid?.()}${programs?.replace(/\W/g, "-")}`;
  const path = join(tmpdir(), name);
  if (existsSync(join(path, "data", "global", "pg_control"))) return join(path, "data");
  const draft = await mkdtemp(`${path}-`);
  await writeFile(join(draft, "password"), PASSWORD);
  await giveAway(draft);
  await run(
    ...UNPRIVILEGED,
    ...[`${programs}/initdb`, "-D", join(draft, "data"), "-U", "postgres", "-A", "scram-sha-256"],
    ...[`--pwfile=${draft}/password`, "--no-sync", "--no-locale", "-E", "UTF8", "--wal-segsize=1"],
  );
  // Another process may have been faster.
  await rename(draft, path).catch(() => rm(draft, { recursive: true, force: true }));
  return join(path, "data");
}

async function giveAway(path: string): Promise<void> {
  if (isRoot) await run("chown", "-R", `${NOBODY}:${NOBODY}`, path);
}

async function run(...[program = "", ...args]: string[]): Promise<void> {
  await promisify(execFile)(program, args, { cwd: tmpdir() });
}

function signal(pid: number, name: string): void {
  try {
    process.kill(pid, name);
  } catch {
    // It has just ended.
  }
}

/** The folder of a program: on the path, or else the last of some others that has it. */
function folderOf(program: string, others: readonly string[]): string | undefined {
  const found = [...(process.env["PATH"] ?? "").split(delimiter), ...others.toReversed()]
    .map((folder) => join(folder, program)).find((path) => existsSync(path));
  return found && dirname(realpathSync(found));
}
