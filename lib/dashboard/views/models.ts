/** The models of each router, with its queue and the load and speed of each server. */

import { count, duration, percent, shortId } from "../../survey/number_formats.ts";
import type { NodeRow } from "../../survey/snapshot.ts";
import type { ModelFigures, ModelServerFigures } from "../../system/node_report.ts";
import { markup, type Part } from "../page/html.ts";
import { card, type Column, empty, figure, search, table, toned } from "../page/parts.ts";
import type { View } from "../view.ts";

/** A model at one server. A model without a server has one row without `instance`. */
interface Row {
  readonly model: ModelFigures;
  readonly instance: ModelServerFigures | undefined;
  /** The address of the instance's node. */
  readonly addr: string;
  /** Whether it is the first row of its model. */
  readonly isFirst: boolean;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: "Model", cell: ({ model, isFirst }) => isFirst && model.name },
  {
    title: "Queue",
    kind: "number",
    cell: ({ model: { queued }, isFirst }) =>
      isFirst && toned(queued ? "warn" : "dim", count(queued)),
  },
  { title: "Server", cell: ({ instance }) => serverCell(instance) },
  { title: "Node", kind: "extra", cell: ({ addr }) => toned("dim", addr) },
  {
    title: "Slots in use",
    kind: "number",
    cell: ({ instance }) => instance && slotsCell(instance),
  },
  figure("Running", ({ instance }) => instance?.running, { kind: "minor" }),
  figure("First token", ({ instance }) => instance?.firstTokenMs, { format: duration }),
  figure("Cached prompt", ({ instance }) => cachedShare(instance), { format: percent }),
  figure("Answers", ({ instance }) => instance?.answers, { kind: "minor" }),
];

export const models: View = {
  survey: ({ name }) => ({ query: name === "" ? {} : { service: name.slice(0, 256) } }),
  render({ snapshot: { nodes }, place }) {
    const routers = nodes.filter(({ findings }) => findings?.models !== undefined);
    const filter = search(place, "name", "Search models");
    if (routers.length === 0) {
      const why = place.name ? "No model matches." : "No router has had a request for a model.";
      return card("Models", empty(why), filter);
    }
    const cards = routers.map((router, at) =>
      card(`Router ${router.addr}`, table(COLUMNS, rowsOf(router, nodes), ""), at === 0 && filter)
    );
    return markup`${cards}`;
  },
};

function rowsOf({ findings }: NodeRow, nodes: readonly NodeRow[]): Row[] {
  const byName = findings?.models?.toSorted((one, other) => one.name.localeCompare(other.name));
  return (byName ?? []).flatMap((model): Row[] => {
    if (model.servers.length === 0) {
      return [{ model, instance: undefined, addr: "", isFirst: true }];
    }
    return model.servers.map((instance, at) => {
      const node = nodes.find(({ nodeId }) => nodeId === instance.nodeId);
      return { model, instance, addr: node?.addr ?? shortId(instance.nodeId), isFirst: at === 0 };
    });
  });
}

function serverCell(instance: ModelServerFigures | undefined): Part {
  if (instance === undefined) return toned("bad", "no instance");
  if (!instance.isSetAside) return instance.server;
  return markup`${toned("bad", instance.server)} ${toned("pill bad", "set aside")}`;
}

function slotsCell({ slots, slotsInUse }: ModelServerFigures): Part {
  const text = `${slotsInUse} of ${slots}`;
  if (slotsInUse >= slots) return toned("warn", text);
  return toned(slotsInUse === 0 ? "dim" : "", text);
}

function cachedShare(instance: ModelServerFigures | undefined): number | undefined {
  return instance?.promptTokens ? instance.cachedTokens / instance.promptTokens : undefined;
}
