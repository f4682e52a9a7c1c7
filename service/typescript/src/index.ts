/** Publish to Dacapo's event bus, and write event-sourced services on it. */

export { Bus, type BusOptions, type Query } from "./bus.js";
export { type Call, type Outcome, effectOf } from "./calls.js";
export type { Change } from "./changes.js";
export type { DecideOptions, Decided } from "./decided.js";
export type { Tick } from "./definition.js";
export { Behind, BusError, Declined, Inconsistent, LogReplaced, Refused, Unanswered, Unreadable } from "./errors.js";
export { type AnyEvents, type Event, type EventOf, type History, type NewEvent, type NewEventOf, type Receipt, happened } from "./events.js";
export { Decimal, type Numbers } from "./exact.js";
export { type Emitted, Fixture } from "./fixture.js";
export type { Health } from "./health.js";
export type { OutsideOptions } from "./outside.js";
export type { ReadModel, ReadModelOptions } from "./read-models.js";
export type { Request } from "./recorded.js";
export type { Due } from "./schedule.js";
export { Service, type ServiceOptions } from "./service.js";
export type { DecisionStep, HandlerStep, SchedulingStep, Step } from "./step.js";
