/**
 * This package, with its default options.
 *
 * @module
 */

import * as pul from "../../../mod.ts";
import { Echo } from "../../worker_actor.ts";
import { type Remote, type Session, tokens } from "../contestant.ts";

let hooks = 0;

class Hooked {
  onStart() {
    hooks++;
  }
  onStop() {
    hooks++;
  }
}

class Service {
  echo(value: number) {
    return value;
  }
  tokens(count: number) {
    return tokens(count);
  }
}

export async function serve(): Promise<string> {
  const system = await pul.actorSystem({ addr: "127.0.0.1:0", logger: pul.silentLogger });
  await system.spawnClass(Service, { name: "service" });
  return `${system.addr}`;
}

export async function remote(address: string): Promise<Remote> {
  const system = await pul.actorSystem({
    addr: "127.0.0.1:0",
    seeds: [address],
    logger: pul.silentLogger,
  });
  const service = (await system.resolve("service", { timeoutMs: 10_000 })).asType(Service);
  return {
    echo: (value) => service.echo(value),
    async stream(count, onToken) {
      for await (const token of service.tokens(count)) onToken(token);
    },
  };
}

export async function worker(): Promise<Pick<Session, "echo">> {
  const system = await pul.actorSystem({ workers: 1 });
  const actor = await Echo.spawn({ system, placement: "worker" });
  return { echo: (value) => actor.echo(value) };
}

export async function local(): Promise<Partial<Session>> {
  let told = 0;
  const system = await pul.actorSystem();
  const service = await system.spawnClass(Service);
  const counter = await system.spawn({ receive: () => told++ });
  return {
    echo: (value) => service.echo(value),
    async tell(count) {
      told = 0;
      for (let value = 0; value < count; value++) void counter.tell(value);
      return Number(await counter.ask(0));
    },
    async spawnAndStop(count) {
      hooks = 0;
      const actors = [];
      for (let made = 0; made < count; made++) actors.push(await system.spawnClass(Hooked));
      await Promise.all(actors.map(({ $ref }) => system.stop($ref.actorId)));
      return hooks;
    },
  };
}
