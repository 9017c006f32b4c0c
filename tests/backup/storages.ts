/** Empty storages of each backend on disk. The servers start when they are first needed. */

import type * as pul from "../../mod.ts";
import { NatsProcess } from "../nats/nats_server.ts";
import { PostgresProcess } from "../postgres/server.ts";
import { type TemporaryFolder, temporaryFolder } from "../tools/temporary_folder.ts";

export type Backend = "sqlite" | "postgres" | "nats";

export class Storages implements AsyncDisposable {
  readonly #stack = new AsyncDisposableStack();
  #folder: Promise<TemporaryFolder> | undefined;
  #postgres: Promise<PostgresProcess> | undefined;
  #nats: Promise<NatsProcess> | undefined;
  #count = 0;

  folder(): Promise<TemporaryFolder> {
    this.#folder ??= temporaryFolder().then((folder) => this.#stack.use(folder));
    return this.#folder;
  }

  postgres(): Promise<PostgresProcess> {
    this.#postgres ??= PostgresProcess.start().then((server) => this.#stack.use(server));
    return this.#postgres;
  }

  async next(backend: Backend): Promise<pul.StorageOptions> {
    this.#count++;
    const name = `app${this.#count}`;
    if (backend === "sqlite") {
      return { backend, storagePath: `${(await this.folder()).path}/${name}` };
    }
    if (backend === "postgres") {
      return { backend, backendOptions: { url: (await this.postgres()).url, schema: name } };
    }
    this.#nats ??= NatsProcess.start().then((server) => this.#stack.use(server));
    return { backend, backendOptions: { servers: [(await this.#nats).address], prefix: name } };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }
}
