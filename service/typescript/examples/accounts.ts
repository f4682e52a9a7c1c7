/** The bank's accounts service, beside express. With UNGUARDED=1 it has a mistake. */

import { once } from "node:events";

import { Declined, Service, type Step, Unanswered } from "dacapo";
import express, { type ErrorRequestHandler, type RequestHandler } from "express";

const PENCE_MAX = 1e15;

interface Opening { user: string; account: string; name: string }
interface Order { from: string; to: string; pence: number }
interface Move { why: string; pence: number; transaction?: string; request?: string }
interface Account { owner: string; name: string; balance: number; entries: object[]; entries_before: number }

interface Events {
  AccountCreationRequest: Opening;
  AccountCreated: Opening;
  PendingTransaction: Order;
  AcceptedTransaction: Order;
  RejectedTransaction: { reason: string; message: string };
  ConfirmedDebit: Move;
  ConfirmedCredit: Move;
}

/** The key of a request to open an account, or of a decided transfer, has the state true. */
type State = Account | boolean;

/** Unlike a refusal it is not remembered, so the same request may succeed later. */
class NotYet extends Error {}

const service = new Service<State, Events>("accounts", () => false);

service.fold(["AccountCreationRequest", "AcceptedTransaction", "RejectedTransaction"], () => true);
service.fold("AccountCreated", (state, { data }) => state || { owner: data.user, name: data.name, balance: 0, entries: [], entries_before: 0 });
service.fold(["ConfirmedDebit", "ConfirmedCredit"], (account, { type, data: { why, transaction, pence } }) => {
  if (typeof account === "boolean") return account;
  const [direction, balance] = type === "ConfirmedDebit" ? ["debit", account.balance - pence] : ["credit", account.balance + pence];
  const entries = [...account.entries.slice(-19), { direction, why, transaction, pence, balance }];
  return { ...account, balance, entries, entries_before: account.entries_before + Number(account.entries.length === 20) };
});

async function read(step: Step<State, Events>, id: string): Promise<Account | undefined> {
  const state = await (process.env.UNGUARDED ? service : step).state(`acc-${id}`);
  return typeof state === "boolean" ? undefined : state;
}

service.on("AccountCreationRequest", async ({ data: { user, account, name } }, step) => {
  if (!(await step.state(`acc-${account}`))) step.emit("AccountCreated", `acc-${account}`, { user, account, name });
});

function objection({ from, to, pence }: Order, sender?: Account, recipient?: Account): [string, string] | undefined {
  if (pence < 1) return ["no_money", `${pence} pence move nothing`];
  if (from === to) return ["self_transfer", "an account cannot pay itself"];
  if (!sender) return ["unknown_sender", "there is no such account to pay from"];
  if (!recipient) return ["unknown_recipient", "there is no such account to pay to"];
  if (sender.balance < pence) return ["insufficient_funds", `the account holds ${sender.balance} pence, and ${pence} are needed`];
  if (recipient.balance + pence > PENCE_MAX) return ["balance_too_large", "the recipient cannot hold so much"];
}

service.on("PendingTransaction", async ({ key, data: { from, to, pence } }, step) => {
  if (await step.state(key)) return;
  const why = objection({ from, to, pence }, await read(step, from), await read(step, to));
  if (why) return step.emit("RejectedTransaction", key, { reason: why[0], message: why[1] });
  const move = { transaction: key.slice("trans-".length), why: "transfer", pence };
  step.emit("AcceptedTransaction", key, { from, to, pence });
  step.emit("ConfirmedDebit", `acc-${from}`, move);
  step.emit("ConfirmedCredit", `acc-${to}`, move);
});

type Route = RequestHandler<{ id: string }, object, { pence?: unknown } | undefined>;

const show = (...fields: (keyof Account)[]): Route => async ({ params: { id } }, response) => {
  const account = await service.state(`acc-${id}`);
  if (typeof account === "boolean") throw new Declined(`there is no account ${id}`, { status: 404 });
  response.json({ account: id, ...Object.fromEntries(fields.map((field) => [field, account[field]])) });
};

const move = (type: "ConfirmedCredit" | "ConfirmedDebit", why: string, sign: number): Route => async (request, _, next) => {
  const [id, key, pence] = [request.params.id, request.get("Idempotency-Key"), request.body?.pence];
  if (typeof pence !== "number" || !Number.isSafeInteger(pence) || pence < 1) throw new Declined("send a whole number of pence of at least 1", { status: 422 });
  await service.decide(async (step) => {
    const [isRequested, account] = [await service.state(`creation-${id}`), await read(step, id)];
    if (!account) throw isRequested ? new NotYet(`account ${id} is being opened`) : new Declined(`there is no account ${id}`, { status: 404 });
    const balance = account.balance + sign * pence;
    if (balance < 0 || balance > PENCE_MAX) throw new Declined(`account ${id} holds ${account.balance} pence`);
    step.emit(type, `acc-${id}`, { why, pence, request: key });
  }, { id: key });
  next();
};

const refuse: ErrorRequestHandler = (error, _, response, next) => {
  if (!(error instanceof Declined || error instanceof NotYet || error instanceof Unanswered)) return next(error);
  response.status(error instanceof Declined ? error.status : 503).json({ error: error.message });
};

const app = express().use(express.json({ type: () => true }));
app.get("/accounts/:id", show("owner", "name", "balance"));
app.get("/accounts/:id/statement", show("balance", "entries", "entries_before"));
app.post("/accounts/:id/deposit", move("ConfirmedCredit", "deposit", 1), show("balance"));
app.post("/accounts/:id/withdraw", move("ConfirmedDebit", "withdrawal", -1), show("balance"));
const server = app.use(refuse).listen(Number(process.env.PORT ?? 8080), process.env.HOST ?? "0.0.0.0");
await service.start();
// A route reads a state after its decision, so the service must outlast the open requests.
await Promise.race([once(process, "SIGTERM"), once(process, "SIGINT")]);
await once(server.close(), "close");
await service.stop();
