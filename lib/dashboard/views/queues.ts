/** Queues with the lag and the failed jobs of each group, and topics. */

import { count } from "../../survey/number_formats.ts";
import { type GroupRow, groupRows, type Snapshot } from "../../survey/snapshot.ts";
import { hostOf } from "../../system/services/service_host.ts";
import { within } from "../../system/services/waiting.ts";
import { type Html, markup } from "../page/html.ts";
import { card, type Column, figure, link, table, time, toned } from "../page/parts.ts";
import type { Scene, View } from "../view.ts";

const MAX_JOBS = 50;

const QUEUE_COLUMNS: readonly Column<GroupRow>[] = [
  { title: "Queue", cell: ({ queue }) => queue.name },
  { title: "Group", cell: ({ group }) => group?.name ?? toned("dim", "none") },
  figure("Buckets", ({ queue }) => queue.buckets, { kind: "extra" }),
  figure("Records", ({ queue }) => queue.records, { kind: "minor" }),
  figure("Lag", ({ group }) => group?.lag),
  figure("Running", ({ group }) => group?.running, { kind: "minor" }),
  figure("Delayed", ({ group }) => group?.delayed, { kind: "minor" }),
  {
    title: "Failed",
    kind: "number",
    cell: ({ queue, group }) =>
      group?.failed
        ? link(
          { view: "queues", name: queue.name, key: group.name },
          toned("pill bad", `${count(group.failed)} failed`),
        )
        : toned("dim", count(group?.failed)),
  },
];

const TOPIC_COLUMNS: readonly Column<Snapshot["topics"][number]>[] = [
  { title: "Topic", cell: ({ name }) => name },
  { title: "Broker", kind: "minor", cell: ({ addr }) => toned("dim", addr) },
  figure("Readers", ({ readers }) => readers),
  figure("Published", ({ published }) => published),
];

export const queues: View = {
  survey: () => ({}),
  async render(scene) {
    const { snapshot, place: { name, key } } = scene;
    const rows = groupRows(snapshot.queues);
    const cards = [
      card(
        "Queues",
        table(QUEUE_COLUMNS, rows, "No queues."),
        "lag: records that a group has not finished",
      ),
      rows.some(({ queue, group }) => queue.name === name && group?.name === key) &&
      await failedJobs(scene),
      card("Topics", table(TOPIC_COLUMNS, snapshot.topics, "No topics.")),
    ];
    return markup`${cards}`;
  },
};

async function failedJobs({ system, place: { name, key }, timeoutMs }: Scene): Promise<Html> {
  const listing = system.queue.deadLetters(name, { group: key }).then((dead) =>
    dead.list({ limit: MAX_JOBS })
  );
  const jobs = await within(hostOf(system).clock, listing, "list the failed jobs", { timeoutMs });
  const columns: Column<typeof jobs[number]>[] = [
    { title: "Job", cell: ({ jobId }) => jobId },
    { title: "Last error", kind: "prose", cell: ({ error }) => error.message },
    { title: "Failed at", kind: "minor number", cell: ({ failedAt }) => time(failedAt) },
    figure("Attempts", ({ attempts }) => attempts),
  ];
  return card(
    `Failed jobs of ${name}`,
    table(columns, jobs, "No failed jobs."),
    link({ view: "queues" }, "Close"),
  );
}
