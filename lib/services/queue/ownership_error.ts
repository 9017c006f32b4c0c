/** The error of a node that is asked for a bucket of another node. */

import type { NodeId } from "../../base/address.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import type { BucketName } from "./bucket_name.ts";

/**
 * Makes the error for a call that reached the wrong node. The call did nothing.
 *
 * @param nodeId The owner of the bucket, as far as this node knows.
 */
export function notOwner({ queue, bucketId }: BucketName, nodeId: NodeId): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot use bucket ${bucketId} of queue "${queue}" here: node ${nodeId} owns it`,
    { kind: "not-owner", retryable: true, nodeId },
  );
}
