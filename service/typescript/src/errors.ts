/** The bus has not done what was asked. */
export class BusError extends Error {
  override readonly name: string = this.constructor.name;
}

/** It will never be accepted as it is. `reason` is the protocol's word for why. */
export class Refused extends BusError {
  constructor(readonly reason: string, message: string) {
    super(message);
  }
}

/** An expectation or a guard did not hold, so nothing was published. */
export class Inconsistent extends BusError {
  constructor(readonly key: string, readonly head: number) {
    super(`${key} is at version ${head}; read it again, and decide anew`);
  }
}

/** No bus has answered in time. A publish may have taken effect: repeat it with the same events. */
export class Unanswered extends BusError {}

/** A read model has not reached a position in time. What was written has taken effect all the same. */
export class Behind extends Unanswered {}

/** The bus has another log than before, such as a restored backup. Drop what was made of the former one. */
export class LogReplaced extends BusError {
  constructor() {
    super("the bus has another log than before; drop what was read of the former one");
  }
}

/** A form cannot read an event, so its key has no state. Mend the form, or have an administrator skip the event. */
export class Unreadable extends Error {
  override readonly name: string = "Unreadable";
}

/**
 * Throw it in a decision to refuse a request. With an id, every copy of the request is declined in the same way.
 * The message, `data` and the HTTP `status` (409 by default) are kept in the log; a subclass is not.
 */
export class Declined extends Error {
  override readonly name: string = "Declined";
  readonly data: unknown;
  readonly status: number;
  /** With this and `expose`, the error handlers of web frameworks take it for a refusal that the client may read. Some assign both. */
  readonly statusCode: number;
  readonly expose: boolean = true;

  constructor(message: string, { data, status = 409 }: { data?: unknown; status?: number } = {}) {
    super(message);
    if (!Number.isInteger(status) || status < 400 || status > 499) throw new RangeError(`${status} is no status of a refusal; choose one from 400 to 499`);
    [this.data, this.status, this.statusCode] = [data, status, status];
  }
}

/** The connection has ended before the answer came. It never reaches users: the client asks again. */
export class Lost extends Error {}

/** The bus cannot answer now; the connection stays. */
export class Busy extends Lost {}

export type Warn = (text: string, error?: unknown) => void;

/** A short text that the bus can store, whatever was thrown. */
export function described(error: unknown): string {
  try {
    // A cut may leave half a character, which the bus could not read.
    return Buffer.from(String(error).slice(0, 500)).toString();
  } catch {
    return "a value that has no text";
  }
}
