/**
 * The only file that imports `@opentelemetry/api`; loaded only with the option `telemetry`.
 *
 * The dependency is kept at an old minor version on purpose. A copy of the API works with the SDKs of
 * its own and of later minor versions, and silently does nothing with earlier ones.
 *
 * @module
 */

import * as api from "@opentelemetry/api";
import {
  formatTraceparent,
  parseTraceparent,
  type TracePoint,
} from "../../actor/calls/trace_chain.ts";
import { asError } from "../../errors.ts";
import type { Instruments, Metric, Reading, Recorder } from "./metric.ts";
import { errorType } from "./measurement.ts";
import type { OpenSpan, SpanStart, Tracing } from "./tracer_contract.ts";
import type { TraceScope } from "../../actor/current_call.ts";
import { logActiveSpan } from "../node_log.ts";

const SCOPE = "@pulsing/core";

logActiveSpan(() => pointOf(api.trace.getActiveSpan()));

/** Sends spans to the tracer provider that the program has registered. */
export class ApiTracing implements Tracing {
  /** Fetched for the first span: in a worker, the module of an actor registers the SDK. */
  #tracer: api.Tracer | undefined = undefined;
  #onNoSdk: (() => void) | undefined;

  /** @param onNoSdk Called once if a span begins while neither traces nor metrics go anywhere. */
  constructor(onNoSdk?: () => void) {
    this.#onNoSdk = onNoSdk;
  }

  active(): TracePoint | undefined {
    return pointOf(api.trace.getActiveSpan());
  }

  recording(): TracePoint | undefined {
    return api.trace.getActiveSpan()?.isRecording() ? this.active() : undefined;
  }

  scope(): TraceScope {
    const context = api.context.active();
    return (body) => api.context.with(context, body);
  }

  start({ name, kind, parent, attributes }: SpanStart): OpenSpan {
    const tracer = this.#tracer ??= api.trace.getTracer(SCOPE);
    const outer = contextOf(parent);
    const given = Object.entries(attributes).filter(([, value]) => value !== undefined);
    const options = { kind: api.SpanKind[kind], attributes: Object.fromEntries(given) };
    const span = tracer.startSpan(name, options, outer);
    const inner = api.trace.setSpan(outer, span);
    const point = pointOf(span);
    if (point === undefined && this.#onNoSdk !== undefined) {
      const report = this.#onNoSdk;
      this.#onNoSdk = undefined; // first, because a logger may call an actor
      if (api.metrics.getMeter(SCOPE) === api.createNoopMeter()) report();
    }
    return {
      point,
      run: (body) => api.context.with(inner, body),
      set: (attribute, value) => void span.setAttribute(attribute, value),
      rename: (method) => void span.updateName(method).setAttribute("rpc.method", method),
      end: (error) => endSpan(span, error),
    };
  }

  pass(point: TracePoint | undefined): OpenSpan {
    const context = contextOf(point);
    return {
      point,
      run: (body) => api.context.with(context, body),
      set() {},
      rename() {},
      end() {},
    };
  }
}

/** Sends metrics to the meter provider that the program has registered. */
export class ApiInstruments implements Instruments {
  readonly #meter = api.metrics.getMeter(SCOPE);

  recorder(metric: Metric): Recorder {
    const { name, help: description, unit = "", bounds } = metric;
    if (bounds === undefined) {
      const counter = this.#meter.createCounter(name, { description, unit });
      return (value, labels) => counter.add(value, labels);
    }
    const advice = { explicitBucketBoundaries: [...bounds] };
    const histogram = this.#meter.createHistogram(name, { description, unit, advice });
    return (value, labels) => histogram.record(value, labels);
  }

  observe(metrics: readonly Metric[], read: () => readonly Reading[]): Disposable {
    const meter = this.#meter;
    const observables = new Map(metrics.map(({ name, type, help: description, unit = "" }) => {
      const create = type === "counter" ? "createObservableCounter" : "createObservableGauge";
      return [name, meter[create](name, { description, unit })];
    }));
    const collect: api.BatchObservableCallback = (result) => {
      for (const { metric, samples } of read()) {
        const observable = observables.get(metric.name);
        if (observable === undefined) continue;
        for (const { value, labels } of samples) result.observe(observable, value, labels);
      }
    };
    const all = [...observables.values()];
    meter.addBatchObservableCallback(collect, all);
    return { [Symbol.dispose]: () => meter.removeBatchObservableCallback(collect, all) };
  }
}

function endSpan(span: api.Span, error: unknown): void {
  if (error !== undefined) {
    span.setAttribute("error.type", errorType(error));
    span.setStatus({ code: api.SpanStatusCode.ERROR, message: asError(error).message });
  }
  span.end();
}

function pointOf(span: api.Span | undefined): TracePoint | undefined {
  if (span === undefined) return undefined;
  const { traceId, spanId, traceFlags } = span.spanContext();
  return parseTraceparent(`00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`);
}

/** The active context is kept, with its baggage, only if it is that of the parent. */
function contextOf(parent: TracePoint | undefined): api.Context {
  if (parent === undefined) return api.ROOT_CONTEXT;
  const [, traceId = "", spanId = ""] = formatTraceparent(parent).split("-");
  if (api.trace.getActiveSpan()?.spanContext().spanId === spanId) return api.context.active();
  const remote = { traceId, spanId, traceFlags: parent.flags, isRemote: true };
  return api.trace.setSpanContext(api.ROOT_CONTEXT, remote);
}
