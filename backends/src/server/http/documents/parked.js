// Shows the parked lanes of all services, and does what an administrator asks. Answers are text, never markup.

const made = (tag, properties = {}, ...children) => {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
};

const said = document.querySelector("#said");
const say = (text, good = true) => {
  said.textContent = text;
  said.className = good ? "good" : "bad";
};

// Numbers that would lose digits stay as they were written, where the browser can do that.
const exact = (_, value, { source } = {}) =>
  (typeof value === "number" && source && source !== String(value) ? JSON.rawJSON(source) : value);

// Asks the bus; an error is a sentence of its own.
const ask = async (path, method = "GET") => {
  const token = document.querySelector("#token").value.trim();
  const response = await fetch(path, { method, headers: token ? { authorization: `Bearer ${token}` } : {} })
    .catch(() => { throw new Error("The bus did not answer. Check that it runs, and the token; then press Show."); });
  const answer = JSON.parse(await response.text(), exact);
  if (!response.ok) throw new Error([answer.title, answer.detail, answer.help].filter(Boolean).join("; "));
  return answer;
};

const part = encodeURIComponent;

// Lanes of one service that are shown at once.
const LANES_MAX = 200;

function pathOf({ service, key }) {
  const path = `/v1/services/${part(service)}/lanes/${part(key)}`;
  // Browsers take these out of a path, however they are encoded.
  if (/^\.\.?$/.test(key)) throw new Error(`A browser cannot name this key. Use: curl --path-as-is -X POST ${location.origin}${path}/retry (or /skip)`);
  return path;
}

// The event at which a lane is parked. Its key may have others before it, which the service does not take.
async function parkedEvent(lane) {
  const { next_version: version = lane.next_version } = await ask(`${pathOf(lane)}/why`);
  const { events } = await ask(`/v1/keys/${part(lane.key)}?after=${version - 1}&limit=1`);
  return events[0];
}

const parkedOf = (service) => ask(`/v1/services/${part(service)}/lanes?parked=true&limit=${LANES_MAX}`);

async function act(lane, verb, done) {
  // This page may be old, and nobody must skip an event that they were not shown.
  const { lanes } = await parkedOf(lane.service);
  const isSame = lanes.some(({ key, next_version: version }) => key === lane.key && version === lane.next_version);
  if (isSame) await ask(`${pathOf(lane)}/${verb}`, "POST");
  await show();
  say(`${lane.key} of ${lane.service}: ${isSame ? done : "the lane has changed meanwhile, so nothing was done."}`, isSame);
  said.scrollIntoView({ block: "nearest" });
}

function card(lane) {
  const { service, key, parked, failures, next_version: version } = lane;
  const [event, wrong] = [made("pre", { hidden: true }), made("p", { className: "bad", role: "alert" })];
  const button = (name, action) => made("button", { onclick: async ({ target }) => {
    target.disabled = true;
    wrong.textContent = "";
    await action().catch((error) => { wrong.textContent = error.message; });
    target.disabled = false;
  } }, name);
  const look = async () => {
    event.textContent = JSON.stringify(await parkedEvent(lane), null, 2);
    event.hidden = false;
  };
  const retry = () => act(lane, "retry", "the event is delivered again. If it keeps failing, Show lists it again.");
  const skip = async () => confirm(`${service} will never handle this event of ${key}. Skip it?`) && act(lane, "skip", "the event was skipped.");
  return made("section", { className: "lane" },
    made("h2", {}, made("bdi", {}, key), ` of ${service}`),
    made("p", {}, `At version ${version}, after ${failures} ${failures === 1 ? "failure" : "failures"}: ${parked}`),
    made("p", {}, button("Show the event", look), " ", button("Retry", retry), " ", button("Skip", skip)),
    wrong, event);
}

async function show() {
  const { services } = await ask("/v1/services");
  const pages = [];
  for (const { name } of services) pages.push(await parkedOf(name));
  const lanes = pages.flatMap((page) => page.lanes);
  document.querySelector("#lanes").replaceChildren(...lanes.map(card));
  const more = pages.some((page) => page.next) ? ` There may be more: ${LANES_MAX} of a service are shown at once.` : "";
  say(lanes.length ? `${lanes.length} ${lanes.length === 1 ? "lane is" : "lanes are"} parked.${more}` : "Nothing is parked.", !lanes.length);
}

const begin = () => show().catch((error) => {
  document.querySelector("#lanes").replaceChildren();
  say(error.message, false);
});
document.querySelector("#who").addEventListener("submit", (event) => { event.preventDefault(); begin(); });
begin();
