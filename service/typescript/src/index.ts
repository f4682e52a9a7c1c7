/** Publish to Dacapo's event bus, and write event-sourced services on it. */

export { Bus, type BusOptions, type Query } from "./bus.js";
export { BusError, Inconsistent, LogReplaced, Refused, Unanswered } from "./errors.js";
export type { AnyEvents, Event, EventOf, History, NewEvent, NewEventOf, Receipt } from "./events.js";
export { Decimal } from "./exact.js";
export { Service, type ServiceOptions } from "./service.js";
export type { Step } from "./step.js";
