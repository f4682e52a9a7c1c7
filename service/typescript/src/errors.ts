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

/** The bus has another log than before, such as a restored backup. Drop what was made of the former one. */
export class LogReplaced extends BusError {
  constructor() {
    super("the bus has another log than before; drop what was read of the former one");
  }
}
