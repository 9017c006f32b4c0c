/** The dead letters of all buckets of a queue: the implementation of `queue.deadLetters`. */

import type { DeadJob, QueueDeadLetters } from "../../contracts/jobs.ts";
import { checkArgument, integer, readOptions, withDefault } from "../../options.ts";
import type { QueueHandle } from "../clients/queue_handle.ts";
import type { DeadReply, DeadRequest, JobRecord } from "../job_messages.ts";
import { JOB_ID } from "../job_options.ts";
import { valueOf } from "./job_conversion.ts";

const LIST_OPTIONS = { limit: withDefault(integer(1), 1_000) };

type Page = DeadReply & { readonly bucketId: number; readonly group: string };

/** Goes through the buckets page by page. It holds nothing that must be closed. */
export class DeadJobs<T extends object> implements QueueDeadLetters<T> {
  readonly #handle: QueueHandle;
  readonly #group: string | undefined;

  constructor(handle: QueueHandle, group: string | undefined) {
    this.#handle = handle;
    this.#group = group;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<DeadJob<T>, void> {
    for await (const { bucketId, group, letters } of this.#pages("list")) {
      for (const letter of letters) {
        const { jobId, error, attempts, offset, failedAt } = letter;
        yield {
          jobId,
          value: valueIfReadable(letter),
          error,
          attempts,
          group,
          bucketId,
          offset,
          failedAt,
        };
      }
    }
  }

  async list(options: { readonly limit?: number } = {}): Promise<DeadJob<T>[]> {
    const { limit } = readOptions("list", options, LIST_OPTIONS);
    const letters: DeadJob<T>[] = [];
    for await (const letter of this) if (letters.push(letter) === limit) break;
    return letters;
  }

  async retry(jobId: string): Promise<boolean> {
    return await this.#change("retry", checkArgument("jobId", jobId, JOB_ID)) > 0;
  }

  async remove(jobId: string): Promise<boolean> {
    return await this.#change("remove", checkArgument("jobId", jobId, JOB_ID)) > 0;
  }

  retryAll(): Promise<number> {
    return this.#change("retry");
  }

  removeAll(): Promise<number> {
    return this.#change("remove");
  }

  async #change(action: DeadRequest["action"], jobId?: string): Promise<number> {
    let total = 0;
    for await (const { count } of this.#pages(action, jobId)) total += count;
    return total;
  }

  async *#pages(action: DeadRequest["action"], jobId?: string): AsyncGenerator<Page, void> {
    const handle = this.#handle;
    const verb = `${action} the dead letters of`;
    const numBuckets = await handle.countBuckets();
    for (let bucketId = 0; bucketId < numBuckets; bucketId++) {
      const bucket = handle.bucket(bucketId);
      for (const group of await bucket.runNew(verb, (actor) => actor.groupsWithDead())) {
        if (this.#group !== undefined && group !== this.#group) continue;
        let from: string | undefined;
        do {
          const page = await bucket.runNew(
            verb,
            (actor) => actor.deadJobs({ action, group, jobId, from }),
          );
          yield { ...page, bucketId, group };
          from = page.next;
        } while (from !== undefined);
      }
    }
  }
}

function valueIfReadable<T>(record: JobRecord): T | undefined {
  try {
    return valueOf(record);
  } catch {
    return undefined; // that may be why it is a dead letter
  }
}
