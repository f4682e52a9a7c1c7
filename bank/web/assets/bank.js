// The script of the bank's page: one state, which only `reduce` changes, and the functions that draw it. All pages and forms
// also work without this script; with it, changes appear at once.

// ---- The state, and the function that changes it.

/** What the page knows before it has been told anything. */
export const nothing = {
  user: null, weather: null,
  position: 0, mark: null, accounts: [], payments: [],
  asks: [], // requests from this page whose result is not in the ledger yet, newest first
  chosen: null, line: "connecting",
};

const PAYMENTS_MAX = 20;
const ENTRIES_MAX = 40;
const ASKS_MAX = 8;

/** The next state; the former one is left as it is. */
export function reduce(state, action) {
  switch (action.type) {
    case "started": return settle({ ...state, ...action.init });
    // The whole state. Accepted requests are in it; if not, the log was restored from an older backup.
    case "told": return settle({ ...state, position: action.position, mark: action.mark, accounts: action.accounts, payments: action.payments, asks: state.asks.filter((ask) => ask.status !== "accepted") });
    case "news": return settle({ ...action.news.reduce(change, state), ...(action.position > state.position && { position: action.position, mark: action.mark }) });
    case "asked": return { ...state, asks: [{ ...action.ask, status: "pending", sentence: "" }, ...state.asks].slice(0, ASKS_MAX) };
    case "answered": return settle({ ...state, asks: state.asks.map((ask) => ask.request === action.request ? answered(ask, action.outcome) : ask) });
    case "earlier": return { ...state, accounts: state.accounts.map((account) => account.id === action.account ? longer(account, action) : account) };
    case "chosen": return { ...state, chosen: action.account };
    case "line": return { ...state, line: action.line };
    case "weather": return { ...state, weather: action.weather };
    default: throw new Error(`no such action: ${action.type}`);
  }
}

// Appends earlier entries, without duplicates.
function longer(account, { entries, more }) {
  const oldest = account.entries.at(-1)?.position ?? Infinity;
  return { ...account, entries: [...account.entries, ...entries.filter((entry) => entry.position < oldest)], more };
}

const answered = (ask, outcome) => ({
  ...ask,
  status: outcome.outcome,
  sentence: outcome.sentence,
  position: outcome.position,
  payment: outcome.payment,
  isUnsent: outcome.outcome === "pending" && !outcome.payment,
});

// Applies one change; a change that is known already has no effect.
function change(state, news) {
  if (news.position <= state.position) return state;
  const account = (id, how) => state.accounts.map((account) => account.id === id ? how(account) : account);
  switch (news.change) {
    case "opened":
      return { ...state, accounts: [...state.accounts, news.account].sort((a, b) => a.id < b.id ? -1 : 1) };
    case "entry":
      return { ...state, accounts: account(news.account, (one) => ({
        ...one,
        balance: news.balance,
        entries: [news.entry, ...one.entries].slice(0, Math.max(ENTRIES_MAX, one.entries.length)),
        more: one.more || one.entries.length >= ENTRIES_MAX,
      })) };
    case "points":
      return { ...state, accounts: account(news.account, (one) => ({ ...one, points: news.points })) };
    case "payment": {
      const known = state.payments.some((payment) => payment.id === news.payment.id);
      const payments = known
        ? state.payments.map((payment) => payment.id === news.payment.id ? news.payment : payment)
        : [news.payment, ...state.payments].slice(0, PAYMENTS_MAX);
      return { ...state, payments };
    }
    default: return state; // of a later version of the bank
  }
}

// Removes requests whose result is in the ledger. Refused ones stay, so that they can be read.
function settle(state) {
  const seen = new Set(state.payments.map((payment) => payment.request));
  for (const account of state.accounts) for (const entry of account.entries) seen.add(entry.request);
  const open = (ask) => !seen.has(ask.request) && !(ask.status === "accepted" && ask.position <= state.position);
  return state.asks.every(open) ? state : { ...state, asks: state.asks.filter(open) };
}

/** What is under way from an account and into it, in pence. */
export function underWay(state, id) {
  const asks = state.asks.filter((ask) => ask.status === "pending" && ask.account === id);
  const payments = state.payments.filter((payment) => payment.status === "pending" && payment.from === id);
  const sum = (list) => list.reduce((sum, one) => sum + one.pence, 0);
  return {
    out: sum(asks.filter((ask) => ask.deed === "pay" || ask.deed === "withdraw")) + sum(payments),
    into: sum(asks.filter((ask) => ask.deed === "deposit")),
  };
}

/** The account whose statement is shown. */
export const current = (state) => state.accounts.find((account) => account.id === state.chosen) ?? state.accounts[0] ?? null;

// ---- Text.

/** `£1,234.50`, as the server writes it. */
export function pounds(pence) {
  const whole = String(Math.floor(pence / 100)).replace(/\B(?=(\d{3})+$)/g, ",");
  return `£${whole}.${String(pence % 100).padStart(2, "0")}`;
}

// What people type or paste may contain different forms of a letter, and invisible characters.
const UNSEEN = /[\u00ad\u061c\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]/g;
const word = (typed) => typed.normalize("NFC").replace(UNSEEN, "").split(/[\s\u0085]+/).filter(Boolean).join(" ");

/** The name of an account, as the server reads it. */
export const accountOf = (typed) => word(typed).replace(/[\u2010-\u2015\u2212]/g, "-");

const MOST = 1e15;
const GROUPED = /^[1-9]\d{0,2}(?:([,. '])\d{3})(?:\1\d{3})*$/;

/** Parses an amount: `{ pence }`, or `{ wrong }` with the reason. The server uses the same rules; tests/amounts.json tests both. */
export function readAmount(typed) {
  const text = word(typed);
  if (!text) return { wrong: "Write an amount, such as 12.50." };
  // Blanks group thousands, but what stands in two cells of a sheet is two numbers.
  if (typed.split(/[\t\r\n]/).filter(word).length > 1) return { wrong: `“${text}” is from several cells or lines. Write one amount, such as 12.50.` };
  const number = text.replace(/^(?:£|GBP) ?| ?(?:£|GBP)$/i, "").replace(/[‘’]/g, "'");
  // A point or a comma with at most two digits after it separates pounds and pence.
  const [, whole, point, places = ""] = /^(.*?)(?:([.,])(\d{0,2}))?$/.exec(number);
  const separator = GROUPED.exec(whole)?.[1];
  if (whole + places === "" || !(/^\d*$/.test(whole) || (separator && separator !== point))) {
    return { wrong: `“${text}” is not an amount in pounds. Write it like 12.50.` };
  }
  const groups = whole.split(separator);
  if (separator === "." && !places && groups.length === 2) {
    const [before, after] = groups;
    return { wrong: `“${text}” has two meanings. Write ${before},${after}.00 or ${before}.${after.slice(0, 2)}.` };
  }
  const pence = Number(groups.join("")) * 100 + Number(places.padEnd(2, "0"));
  if (pence > MOST) return { wrong: `The amount is too large. Enter at most ${pounds(MOST)}.` };
  return pence > 0 ? { pence } : { wrong: "The amount must be at least £0.01." };
}

/** What people type, in pence; null if it is no amount. */
export const amount = (typed) => readAmount(typed).pence ?? null;

/** What an account is called after the name that its owner gives it. */
export const slug = (name) => name.normalize("NFC").toLowerCase().replace(/[^a-z0-9]+/g, "-").replace(/^-+|-+$/g, "");
const points = (number) => `${number.toLocaleString("en-GB")} nectar ${number === 1 ? "point" : "points"}`;
const lines = { connecting: "connecting", live: "live", lost: "reconnecting", reading: "the bank is loading its accounts" };

// ---- Drawing the state. Nothing is read back from the page.

const one = (selector, from = document) => from.querySelector(selector);
const all = (selector, from = document) => [...from.querySelectorAll(selector)];
const slot = (name, from) => one(`[data-f="${name}"]`, from);

function write(element, text) {
  if (element && element.textContent !== text) element.textContent = text;
}

// Lists are drawn by keys, so that unchanged items keep their place, focus and animation.
function list(parent, template, items, keyOf, draw) {
  const old = new Map(all(":scope > [data-id]", parent).map((element) => [element.dataset.id, element]));
  let before = null;
  for (const item of items) {
    const key = String(keyOf(item));
    let element = old.get(key);
    if (element) {
      old.delete(key);
    } else {
      element = one(template).content.firstElementChild.cloneNode(true);
      element.dataset.id = key;
      if (drawn) element.classList.add("new");
    }
    draw(element, item);
    const place = before ? before.nextElementSibling : parent.firstElementChild;
    if (place !== element) parent.insertBefore(element, place);
    before = element;
  }
  for (const element of old.values()) element.remove();
}

function time(element, us) {
  const date = new Date(us / 1000);
  const text = date.toISOString();
  if (element.dateTime === text && element.dataset.own) return;
  element.dateTime = text;
  element.dataset.own = "yes";
  const today = new Date().toDateString() === date.toDateString();
  const clock = date.toLocaleTimeString("en-GB", { hour: "2-digit", minute: "2-digit" });
  element.textContent = today ? clock : `${date.toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${clock}`;
  element.title = date.toLocaleString("en-GB");
}

function drawAccount(element, account) {
  const link = slot("link", element);
  link.href = `/accounts/${account.id}`;
  if (current(state)?.id === account.id) link.setAttribute("aria-current", "page"); else link.removeAttribute("aria-current");
  write(slot("name", element), account.name);
  write(slot("id", element), account.id);
  write(slot("balance", element), pounds(account.balance));
  const badge = slot("points", element);
  badge.hidden = account.points === 0;
  write(badge, points(account.points));
  const { out, into } = underWay(state, account.id);
  const pending = slot("pending", element);
  pending.hidden = out + into === 0;
  write(pending, [out && `−${pounds(out)}`, into && `+${pounds(into)}`].filter(Boolean).join(" ") + " pending");
}

function drawEntry(element, entry) {
  element.dataset.tone = entry.direction === "credit" ? "in" : "out";
  write(slot("title", element), entry.title);
  write(slot("reference", element), entry.reference);
  time(slot("time", element), entry.time);
  write(slot("amount", element), `${entry.direction === "credit" ? "+" : "−"}${pounds(entry.pence)}`);
  write(slot("holds", element), pounds(entry.balance));
}

// Requests and payments are shown in one list; a request becomes a payment.
function orders() {
  const asks = state.asks.map((ask) => ({ ...ask, key: ask.request, title: ask.title }));
  const payments = state.payments.map((payment) => ({
    ...payment, key: payment.request ?? payment.id, title: `${pounds(payment.pence)} to ${payment.to}`, sentence: payment.sentence ?? "",
  }));
  return [...asks, ...payments].sort((a, b) => b.time - a.time);
}

function drawOrder(element, order) {
  element.dataset.status = order.status;
  write(slot("title", element), order.title);
  write(slot("reference", element), order.reference ?? "");
  write(slot("sentence", element), order.status === "accepted" ? "" : order.sentence);
  write(slot("status", element), order.isUnsent ? "not sent" : order.status);
  time(slot("time", element), order.time);
}

function drawChoices() {
  for (const select of all("select[data-accounts]")) {
    const chosen = select.value || current(state)?.id;
    const known = new Map([...select.options].map((option) => [option.value, option]));
    for (const account of state.accounts) {
      const option = known.get(account.id) ?? select.appendChild(new Option("", account.id));
      write(option, `${account.name} · ${pounds(account.balance)}`);
    }
    if (chosen) select.value = chosen;
  }
}

function drawWeather() {
  const strip = one("#weather");
  if (!strip || !state.weather) return;
  strip.dataset.sound = state.weather.sound;
  write(slot("sentence", strip), state.weather.sentence || "no fault yet");
  write(slot("audit", strip), state.weather.audit || "not audited yet");
}

let drawn = false;
function draw() {
  const account = current(state);
  one("#home").dataset.empty = state.accounts.length === 0;
  write(slot("total", document), pounds(state.accounts.reduce((sum, one) => sum + one.balance, 0)));
  list(one("#accounts"), "#t-account", state.accounts, (account) => account.id, drawAccount);
  const statement = one("#statement");
  statement.hidden = !account;
  if (account) {
    write(one("#statement-title"), account.name);
    write(slot("id", statement), account.id);
    list(one("#entries"), "#t-entry", account.entries, (entry) => entry.position, drawEntry);
    one('[data-when="no-entries"]').hidden = account.entries.length > 0;
    one('[data-when="more"]').hidden = !account.more;
    if (account.more) slot("back", statement).href = `/accounts/${account.id}/earlier?before=${account.entries.at(-1).position}`;
  }
  list(one("#orders"), "#t-order", orders(), (order) => order.key, drawOrder);
  one('[data-when="no-orders"]').hidden = orders().length > 0;
  drawChoices();
  drawWeather();
  const line = one("#line");
  line.hidden = false;
  line.dataset.line = state.line;
  write(slot("line", line), lines[state.line]);
  drawn = true;
}

// ---- The current state.

let state = nothing;
let due = false;
function dispatch(action) {
  state = reduce(state, action);
  if (due) return;
  due = true;
  queueMicrotask(() => { due = false; draw(); });
}

// ---- The live connection. After a reconnect, the page says what it has, and receives what it missed.

const SILENCE_MS = 25_000;
let wait = 250;
function listen() {
  const socket = new WebSocket(`${location.protocol === "https:" ? "wss" : "ws"}://${location.host}/live?after=${state.position}${state.mark ? `&mark=${state.mark}` : ""}`);
  let silence = 0;
  const heard = () => { clearTimeout(silence); silence = setTimeout(() => socket.close(), SILENCE_MS); };
  socket.onopen = () => { wait = 250; heard(); };
  socket.onmessage = (message) => { heard(); hear(JSON.parse(message.data)); };
  socket.onclose = () => {
    clearTimeout(silence);
    dispatch({ type: "line", line: "lost" });
    setTimeout(listen, wait * (0.5 + Math.random() / 2));
    wait = Math.min(wait * 2, 4_000);
  };
}

function hear(told) {
  switch (told.kind) {
    case "state": dispatch({ type: "told", ...told }); break;
    case "news": dispatch({ type: "news", ...told }); greet(told.news); break;
    case "weather": dispatch({ type: "weather", weather: told }); return;
    case "reading": dispatch({ type: "line", line: "reading" }); return;
    case "ended": location.assign("/"); return;
  }
  handOverDecisions();
  if (state.line !== "live") dispatch({ type: "line", line: "live" });
}

// Payments that were ordered here and are not decided, each with what waits for its outcome.
const undecided = new Map();
function handOverDecisions() {
  for (const { id, status, pence, to, reason, sentence } of state.payments) {
    if (status === "pending") continue;
    undecided.get(id)?.({ outcome: status, reason, sentence: sentence ?? `${pounds(pence)} sent to ${to}.` });
    undecided.delete(id);
  }
}

// Announces received money, also to screen readers.
function greet(news) {
  const came = news.filter(({ change, entry }) => change === "entry" && entry.direction === "credit" && entry.why !== "deposit").at(-1);
  if (came) say(`${came.entry.title}: ${pounds(came.entry.pence)}.`, "accepted");
}

// ---- Sending forms: each is repeated until its outcome is known. Its id is an idempotency key.

const request = () => [...crypto.getRandomValues(new Uint8Array(16))].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const pause = (ms) => new Promise((done) => setTimeout(done, ms));
const fieldOf = { amount: "amount", recipient: "to", unknown_recipient: "to", self_transfer: "to", reference: "reference", name: "name", taken: "name", insufficient_funds: "amount", balance_too_large: "amount" };

function titleOf(deed, fields, pence) {
  switch (deed) {
    case "pay": return `${pounds(pence)} to ${fields.get("to")}`;
    case "deposit": return `Deposit ${pounds(pence)}`;
    case "withdraw": return `Withdraw ${pounds(pence)}`;
    default: return `Open ${fields.get("name").trim()}`;
  }
}

function wrong(form, sentence, field) {
  const told = slot("wrong", form);
  told.hidden = !sentence;
  write(told, sentence);
  for (const input of all("[aria-invalid]", form)) input.removeAttribute("aria-invalid");
  const input = sentence && field && form.elements[field];
  if (!input) return;
  input.setAttribute("aria-invalid", "true");
  input.focus();
}

// The button shows the amount as it was understood.
const verbs = { pay: "Send", deposit: "Deposit", withdraw: "Withdraw" };
function preview(form) {
  const button = one("button.primary", form);
  button.dataset.idle ??= button.textContent;
  const pence = form.elements.amount && amount(form.elements.amount.value);
  write(button, pence ? `${verbs[form.dataset.deed]} ${pounds(pence)}` : button.dataset.idle);
}

async function ask(form) {
  const deed = form.dataset.deed;
  const fields = new FormData(form);
  fields.set("request", request());
  const { pence, wrong: told } = deed === "open" ? { pence: 0 } : readAmount(fields.get("amount"));
  if (told) return wrong(form, told, "amount");
  wrong(form, "");
  // Send what was shown.
  if (pence) fields.set("amount", pounds(pence));
  if (deed === "pay") fields.set("to", accountOf(fields.get("to")));
  const own = { request: fields.get("request"), deed, account: fields.get("account"), pence, title: titleOf(deed, fields, pence), reference: fields.get("reference")?.trim() ?? "", time: Date.now() * 1000 };
  dispatch({ type: "asked", ask: own });
  say(`${own.title}: sending.`, "pending");
  const typed = all("input:not([type=hidden])", form).map((input) => [input, input.value]);
  for (const [input] of typed) input.value = "";
  preview(form);
  let outcome = await outcomeOf(form.action, new URLSearchParams(fields), own);
  dispatch({ type: "answered", request: own.request, outcome });
  say(outcome.sentence, outcome.outcome);
  if (outcome.outcome === "pending") {
    // The decision may have come before the answer to the order.
    outcome = await new Promise((decided) => { undecided.set(outcome.payment, decided); handOverDecisions(); });
    say(outcome.sentence, outcome.outcome);
  }
  // What was typed comes back to be corrected, unless the next order is being typed.
  if (outcome.outcome === "rejected" && typed.every(([input]) => !input.value)) {
    for (const [input, value] of typed) input.value = value;
    for (const select of all("select", form)) select.value = own.account;
    preview(form);
    wrong(form, outcome.sentence, document.activeElement?.form === form && fieldOf[outcome.reason]);
  }
  if (outcome.outcome === "accepted" && deed === "open") opened(`${state.user.id}-${slug(fields.get("name"))}`);
}

// Shows the new account and the form for a deposit.
function opened(account) {
  choose(account);
  if (one("#tab-open").checked) tab("deposit");
}

async function goBack(link) {
  const account = current(state).id;
  try {
    const answer = await fetch(link.href, { headers: { accept: "application/json" } });
    if (answer.ok) return dispatch({ type: "earlier", account, ...await answer.json() });
  } catch { /* reported below */ }
  say("Cannot load earlier entries. Try again.");
}

const UNSENT = "Keep this page open: it tries again, and nothing can happen twice.";
async function outcomeOf(url, body, { request, title }) {
  for (let wait = 400; ; wait = Math.min(wait * 2, 4_000)) {
    try {
      const answer = await fetch(url, { method: "POST", body, headers: { accept: "application/json" } });
      if (answer.status === 401 || answer.status === 403) { location.assign("/"); return new Promise(() => {}); }
      if (answer.ok) {
        const outcome = await answer.json();
        if (outcome.outcome !== "pending" || outcome.payment) return outcome;
      }
    } catch { /* the bank cannot be reached; try again */ }
    // A request whose response was lost may have arrived. The ledger then has it, and it is no longer among the asks.
    if (state.asks.some((ask) => ask.request === request)) {
      dispatch({ type: "answered", request, outcome: { outcome: "pending", sentence: UNSENT } });
      say(`${title}: not sent, as far as this page can tell. ${UNSENT}`, "pending");
    }
    await pause(wait);
  }
}

function say(text, outcome = "") {
  const place = one("#outcome");
  place.dataset.outcome = outcome;
  write(place, text);
}

// ---- Keys, buttons, the theme.

const root = document.documentElement;
const memory = {
  get: (name) => { try { return localStorage.getItem(name); } catch { return null; } },
  set: (name, value) => { try { localStorage.setItem(name, value); } catch { /* then not */ } },
};
const themed = memory.get("theme");
if (themed === "light" || themed === "dark") root.dataset.theme = themed;

const doing = {
  theme() {
    const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    root.dataset.theme = dark ? "light" : "dark";
    memory.set("theme", root.dataset.theme);
  },
  keys() {
    const keys = one("#keys");
    if (keys.open) keys.close(); else keys.showModal();
  },
  async copy() {
    const account = current(state);
    if (!account) return;
    try { await navigator.clipboard.writeText(account.id); say(`${account.id} copied`); } catch { say(account.id); }
  },
};

function tab(deed) {
  one(`#tab-${deed}`).checked = true;
  one(`#deed-${deed} :is(input:not([type="hidden"]), select)`).focus();
}

function choose(id) {
  dispatch({ type: "chosen", account: id });
  history.replaceState(null, "", `/accounts/${id}`);
  for (const select of all("select[data-accounts]")) select.value = id;
}

function press(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input:not([type=radio]), select, textarea, dialog")) return;
  const tabs = { p: "pay", d: "deposit", w: "withdraw", o: "open" };
  const account = /^[1-9]$/.test(event.key) && state.accounts[Number(event.key) - 1];
  if (event.key === "t") doing.theme();
  else if (!one("#home")) return;
  else if (event.key === "?") doing.keys();
  else if (event.key === "y") doing.copy();
  else if (tabs[event.key]) tab(tabs[event.key]);
  else if (account) choose(account.id);
  else return;
  event.preventDefault();
}

async function start() {
  for (const button of all("[data-do]")) {
    button.hidden = false;
    button.addEventListener("click", () => doing[button.dataset.do]());
  }
  document.addEventListener("keydown", press);
  if (!one("#home")) return;
  const answer = await fetch("/init", { headers: { accept: "application/json" } });
  if (!answer.ok) { setTimeout(() => location.reload(), 1_000); return; }
  dispatch({ type: "started", init: await answer.json() });
  const chosen = one("#home").dataset.account;
  if (chosen) dispatch({ type: "chosen", account: chosen });
  listen();
  // Only this page can still send such a request.
  addEventListener("beforeunload", (event) => { if (state.asks.some((ask) => ask.isUnsent)) event.preventDefault(); });
  document.addEventListener("submit", (event) => {
    const form = event.target.closest("form[data-deed]");
    if (!form) return;
    event.preventDefault();
    if (form.action.includes("/chaos/")) fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form)), headers: { accept: "application/json" } }).catch(() => {});
    else ask(form);
  });
  document.addEventListener("click", (event) => {
    const link = event.target.closest('a.account, a[data-f="back"]');
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    if (link.dataset.f === "back") return goBack(link);
    choose(link.closest("[data-id]").dataset.id);
  });
  document.addEventListener("input", ({ target }) => {
    if (target.getAttribute("aria-invalid")) wrong(target.form, "");
    if (target.name === "amount") preview(target.form);
  });
  for (const form of all("form.deed")) preview(form); // browsers may restore what was typed
  one("#open-name").addEventListener("input", (event) => write(slot("slug", one("#deed-open")), slug(event.target.value) || "everyday"));
}

if (typeof document !== "undefined") start();
