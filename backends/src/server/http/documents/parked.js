// Shows the parked keys of all services, and does what an administrator asks. Answers are text, never markup.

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

// Asks the bus; an error is a sentence of its own.
const ask = async (path, method = "GET") => {
  const token = document.querySelector("#token").value.trim();
  const response = await fetch(path, { method, headers: token ? { authorization: `Bearer ${token}` } : {} });
  const answer = await response.json();
  if (!response.ok) throw new Error([answer.title, answer.detail, answer.help].filter(Boolean).join("; "));
  return answer;
};

const part = encodeURIComponent;

// The event at which a lane is parked.
const parkedEvent = async ({ key, next_version: version }) => {
  const { events } = await ask(`/v1/keys/${part(key)}?after=${version - 1}&limit=1`);
  return events[0];
};

const card = (lane) => {
  const { service, key, parked, failures } = lane;
  const path = `/v1/services/${part(service)}/lanes/${part(key)}`;
  const event = made("pre", { hidden: true });
  const act = (name, question) => made("button", { textContent: name, onclick: async ({ target }) => {
    if (question && !confirm(question)) return;
    target.disabled = true;
    try {
      await ask(`${path}/${name.toLowerCase()}`, "POST");
      await show();
      say(`${name}: ${key} of ${service}`);
    } catch (error) {
      target.disabled = false;
      say(error.message, false);
    }
  } });
  const look = made("button", { textContent: "Show the event", onclick: async () => {
    try {
      event.textContent = JSON.stringify(await parkedEvent(lane), null, 2);
      event.hidden = false;
    } catch (error) {
      say(error.message, false);
    }
  } });
  return made("section", { className: "lane" },
    made("h2", { textContent: `${key} of ${service}` }),
    made("p", { textContent: `${parked} (failed ${failures} ${failures === 1 ? "time" : "times"})` }),
    made("p", {}, act("Retry"), " ", act("Skip", `Pass over this event of ${key} for ever?`), " ", look),
    event);
};

const show = async () => {
  const { services } = await ask("/v1/services");
  const lanes = [];
  for (const { name } of services) {
    let after = "";
    do {
      const page = await ask(`/v1/services/${part(name)}/lanes?parked=true&limit=1000${after && `&after=${part(after)}`}`);
      lanes.push(...page.lanes);
      after = page.next ?? "";
    } while (after);
  }
  document.querySelector("#lanes").replaceChildren(...lanes.map(card));
  say(lanes.length ? `${lanes.length} parked ${lanes.length === 1 ? "key" : "keys"}` : "Nothing is parked.", !lanes.length);
};

const begin = () => show().catch((error) => say(error.message, false));
document.querySelector("#who").addEventListener("submit", (event) => { event.preventDefault(); begin(); });
begin();
