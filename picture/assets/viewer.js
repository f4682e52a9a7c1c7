// The script of the viewer: keys, zoom, highlighting, live rows. Pages also work without it.

const one = (selector, from = document) => from.querySelector(selector);
const all = (selector, from = document) => [...from.querySelectorAll(selector)];
const root = document.documentElement;

// What is remembered, where that is possible: a file that was opened from a disk may not be allowed to.
const memory = {
  get: (name) => { try { return localStorage.getItem(name); } catch { return null; } },
  set: (name, value) => { try { localStorage.setItem(name, value); } catch { /* then not */ } },
};

let stepping = null;
let silence = 0;
function say(text) {
  const notice = one("#notice");
  notice.textContent = text;
  notice.classList.add("said");
  clearTimeout(silence);
  silence = setTimeout(() => notice.classList.remove("said"), 2200);
}

async function copy(text, what) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    const area = document.createElement("textarea");
    area.value = text;
    document.body.append(area);
    area.select();
    document.execCommand("copy");
    area.remove();
  }
  say(`${what} copied`);
}

// Light and dark.
const themed = memory.get("theme");
if (themed === "light" || themed === "dark") root.dataset.theme = themed;
function theme() {
  const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = dark ? "light" : "dark";
  memory.set("theme", root.dataset.theme);
  say(dark ? "Light" : "Dark");
}

function help() {
  const keys = one("#keys");
  if (keys.open) keys.close(); else keys.showModal();
}

for (const button of all("[data-do]")) {
  button.hidden = false;
  button.addEventListener("click", () => doing[button.dataset.do]?.(button));
}
for (const button of all("[data-copy]")) {
  button.hidden = false;
  button.addEventListener("click", () => copy(button.dataset.copy, button.dataset.what ?? "Text"));
}

// Times are written in UTC; whoever wants them by the clock on the wall says so.
const isLocal = () => memory.get("zone") === "local";
function zoned(from = document) {
  const pad = (number, length = 2) => String(number).padStart(length, "0");
  for (const element of all("time[datetime]", from)) {
    const date = new Date(element.dateTime);
    if (Number.isNaN(date.getTime())) continue;
    const [day, clock] = isLocal()
      ? [[date.getFullYear(), pad(date.getMonth() + 1), pad(date.getDate())].join("-"),
        `${[date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => pad(part)).join(":")}.${pad(date.getMilliseconds(), 3)}`]
      : element.dateTime.replace("Z", "").split("T");
    const before = document.createElement("span");
    before.className = "day";
    before.textContent = `${day} `;
    element.replaceChildren(before, clock);
  }
  for (const button of all("[data-do='zone']")) button.textContent = isLocal() ? "local time" : "UTC";
}
function zone() {
  memory.set("zone", isLocal() ? "utc" : "local");
  zoned();
  say(isLocal() ? "Times by your clock" : "Times in UTC");
}
if (isLocal()) zoned();

// Rows and nodes: one of them is on.
const rows = () => all("tr[data-p], .node[data-p]").filter((row) => row.getClientRects().length);
let on = null;
function turnOn(row, scroll = true) {
  on?.classList.remove("on");
  on = row;
  if (!row) return;
  row.classList.add("on");
  if (scroll) row.scrollIntoView({ block: "nearest", inline: "nearest" });
  if (row.matches(".node")) row.focus({ preventScroll: true });
}
function move(by) {
  const list = rows();
  if (!list.length) return;
  const at = list.indexOf(on);
  turnOn(list[Math.max(0, Math.min(list.length - 1, at < 0 ? 0 : at + by))]);
}

// Highlighting of causes and effects.
function light(row, ways) {
  const picture = row?.closest(".picture");
  if (!picture) return;
  const edges = all(".edge[data-from]", picture);
  const next = { causes: new Map(), effects: new Map() };
  for (const edge of edges) {
    const { from, to } = edge.dataset;
    (next.effects.get(from) ?? next.effects.set(from, []).get(from)).push([to, edge]);
    (next.causes.get(to) ?? next.causes.set(to, []).get(to)).push([from, edge]);
  }
  unlight();
  picture.classList.add("lighting");
  row.classList.add("lit");
  let number = 0;
  for (const way of ways) {
    const open = [row.dataset.p];
    const seen = new Set(open);
    while (open.length) {
      for (const [id, edge] of next[way].get(open.pop()) ?? []) {
        edge.classList.add("lit");
        if (seen.has(id)) continue;
        seen.add(id);
        open.push(id);
        number += 1;
        for (const node of all(`.node[data-p="${id}"]`, picture)) node.classList.add("lit");
      }
    }
  }
  say(`${number} ${ways.join(" and ")}`);
}
function unlight() {
  for (const picture of all(".lighting")) picture.classList.remove("lighting");
  for (const lit of all(".lit")) lit.classList.remove("lit");
}
document.addEventListener("click", (event) => {
  const node = event.target.closest(".picture .node[data-p]");
  if (!node || node.classList.contains("fold") || event.ctrlKey || event.metaKey || event.shiftKey) return;
  // The first click highlights, the second one opens.
  if (node === on && node.classList.contains("lit")) return;
  event.preventDefault();
  turnOn(node, false);
  light(node, ["causes", "effects"]);
  beside(node);
});
for (const node of all(".node.selected")) { turnOn(node, false); centre(node); }
// On a narrow screen, a picture begins where its story does.
for (const picture of all(".picture[data-zoom]")) {
  const root = !one(".node.selected", picture) && one(".node", picture);
  if (root && picture.scrollWidth > picture.clientWidth) centre(root);
}

// What an event says, beside the picture.
async function beside(node) {
  const link = node.href?.baseVal ?? node.getAttribute("href");
  const panel = one("#beside") ?? document.body.appendChild(Object.assign(document.createElement("aside"), { id: "beside" }));
  if (!link) return panel.remove();
  let payload = one("td:last-child", link.startsWith("#") ? document.getElementById(link.slice(1)) ?? panel : panel)?.textContent;
  if (!payload) {
    const answer = await fetch(link).catch(() => null);
    const page = new DOMParser().parseFromString(await answer?.text() ?? "", "text/html");
    payload = one("pre.payload", page)?.textContent;
  }
  if (payload === undefined || on !== node) return;
  const [title, text, open, close] = ["h2", "pre", "a", "button"].map((name) => document.createElement(name));
  title.textContent = one(".name", node)?.textContent ?? "Event";
  text.textContent = payload;
  Object.assign(open, { href: link, textContent: "Open" });
  Object.assign(close, { type: "button", textContent: "Close" });
  close.addEventListener("click", () => panel.remove());
  panel.replaceChildren(title, text, open, " ", close);
}
function centre(node) {
  const picture = node.closest(".picture");
  if (!picture) return;
  const [box, frame] = [node.getBoundingClientRect(), picture.getBoundingClientRect()];
  picture.scrollLeft += box.left + box.width / 2 - frame.left - frame.width / 2;
  picture.scrollTop += box.top + box.height / 2 - frame.top - frame.height / 2;
}

// Zoom: the picture's size changes, never its layout.
function zoom(how) {
  const picture = one(".picture[data-zoom]");
  const svg = picture && one("svg", picture);
  if (!svg) return;
  const [width, height] = svg.getAttribute("viewBox").split(" ").slice(2).map(Number);
  const now = svg.getBoundingClientRect().width / width;
  const fit = Math.min(1, (picture.clientWidth - 2) / width, (innerHeight * .76) / height);
  const to = { in: now * 1.25, out: now / 1.25, full: 1, fit }[how];
  const scale = Math.max(.05, Math.min(4, to));
  const middle = [(picture.scrollLeft + picture.clientWidth / 2) / now, (picture.scrollTop + picture.clientHeight / 2) / now];
  svg.setAttribute("width", width * scale);
  svg.setAttribute("height", height * scale);
  picture.scrollLeft = middle[0] * scale - picture.clientWidth / 2;
  picture.scrollTop = middle[1] * scale - picture.clientHeight / 2;
}

// Jumping between problems.
let problem = -1;
function problems(by) {
  const list = all(".node.wrong, .violation, [data-problem-mark]").filter((node) => node.getClientRects().length);
  if (!list.length) return say("No problems on this page");
  problem = (problem + by + list.length) % list.length;
  const node = list[problem];
  if (node.matches(".node")) turnOn(node);
  node.scrollIntoView({ block: "center", inline: "center" });
  say(`Problem ${problem + 1} of ${list.length}`);
}

const doing = {
  theme, help, zone,
  link: () => copy(location.href, "Link"),
};

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const typing = event.target.closest("input, textarea, select");
  if (event.key === "Escape") {
    if (typing) typing.blur();
    unlight();
    turnOn(null);
    one("#beside")?.remove();
    return;
  }
  if (typing || one("dialog[open]")) return;
  const keys = {
    "/": () => one("#q")?.focus(),
    "?": help,
    j: () => move(1), k: () => move(-1),
    Enter: () => { const link = on?.matches("a") ? on : on && one("a.event", on); if (link) location.href = link.href?.baseVal ?? link.href; },
    a: () => light(on, ["causes"]), d: () => light(on, ["effects"]),
    n: () => problems(1), N: () => problems(-1),
    "+": () => zoom("in"), "=": () => zoom("in"), "-": () => zoom("out"), "0": () => zoom("full"), f: () => zoom("fit"),
    y: () => doing.link(),
    c: () => { const command = one("[data-copy][data-what='Replay command']"); if (command) command.click(); },
    t: theme,
    ArrowLeft: () => stepping?.(-1), ArrowRight: () => stepping?.(1),
  };
  const tab = one(`.tabs [data-key="${CSS.escape(event.key)}"]`);
  const key = keys[event.key];
  if (tab) { event.preventDefault(); tab.click(); }
  else if (key && !(event.key === "Enter" && event.target.closest("a, button, summary"))) {
    if (!event.key.startsWith("Arrow") || stepping) event.preventDefault();
    key();
  }
});

// Live rows: the server sends their HTML.
for (const sign of all("[data-live]")) {
  const { after, q = "" } = sign.dataset;
  const source = new EventSource(`/live?after=${after}&q=${encodeURIComponent(q)}`);
  source.onopen = () => { sign.hidden = false; };
  source.onerror = () => { sign.hidden = true; };
  source.addEventListener("rows", (event) => {
    const body = one("#rows");
    if (!body) return location.reload();
    const table = document.createElement("template");
    table.innerHTML = event.data;
    const many = body.rows.length;
    for (const row of [...table.content.children]) {
      row.classList.add("new");
      body.prepend(row);
    }
    while (body.rows.length > Math.max(many, 14)) body.lastElementChild.remove();
    if (isLocal()) zoned(body);
  });
}

// A search that has not filled its page goes on until it has, or until the log has ended.
async function search(told) {
  const { end, rows } = told.dataset;
  let [looked, next, beyond] = [Number(told.dataset.looked), told.dataset.next, told.dataset.next];
  const body = one("#rows");
  while (next && body && body.rows.length < Number(rows)) {
    told.textContent = `Searching: ${looked.toLocaleString("en-GB")} of ${Number(end).toLocaleString("en-GB")} events so far.`;
    const answer = await fetch(next).catch(() => null);
    if (!answer?.ok) break;
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    const more = one("#searched", page);
    for (const row of all("#rows tr", page)) body.append(document.adoptNode(row));
    looked += Number(more.dataset.looked);
    next = more.dataset.next;
    beyond = one("nav.pages a[rel='next']", page)?.getAttribute("href");
  }
  const number = body?.rows.length ?? 0;
  told.textContent = `${number} ${number === 1 ? "event" : "events"} on this page; ${looked.toLocaleString("en-GB")} of ${Number(end).toLocaleString("en-GB")} were searched.`;
  const older = one("nav.pages a[rel='next']");
  if (older && beyond) older.href = beyond; else older?.remove();
  if (isLocal()) zoned(body);
}
for (const told of all("#searched[data-next]")) search(told);

// Suggestions for the last word of a filter.
const [q, terms] = [one("#q"), one("#terms")];
if (q && terms) {
  const known = all("option", terms).map((option) => option.value);
  q.addEventListener("input", () => {
    const at = q.value.lastIndexOf(" ") + 1;
    const word = q.value.slice(at).toLowerCase();
    const fitting = known.filter((term) => term.toLowerCase().includes(word)).slice(0, 12);
    terms.replaceChildren(...fitting.map((term) => new Option("", q.value.slice(0, at) + term)));
  });
}

// Windows of a diagram that were packed: templates, and the numbers that go into their holes.
const packed = one("#packed") && JSON.parse(one("#packed").textContent);
function unpack(chunk) {
  if (!chunk?.classList.contains("packed")) return;
  const parts = packed.pieces[Number(chunk.dataset.piece)];
  let markup = "";
  for (let at = 0; at < parts.length;) {
    const filled = [];
    markup += packed.templates[parts[at++]].replace(/\u0001|\u0002(.)/g, (hole, place) => {
      if (place !== undefined) return filled[place];
      const part = parts[at++];
      filled.push(part[0] === "~" ? packed.names[part.slice(1)] : part);
      return filled.at(-1);
    });
  }
  chunk.innerHTML = markup;
  chunk.classList.remove("packed");
  chunk.style.height = "";
}
if (packed) {
  const space = one(".space");
  const seen = new IntersectionObserver((entries) => {
    for (const { isIntersecting, target } of entries) {
      if (!isIntersecting) continue;
      seen.unobserve(target);
      // Its place was kept, so that nothing moves.
      unpack(target);
    }
  }, { root: space, rootMargin: "200px" });
  for (const chunk of all(".chunk.packed", space)) seen.observe(chunk);
}

// Steps that are pages of their own: of a diagram's next window, or of two runs side by side.
function follow(by) {
  const link = one(`[data-step-link="${by}"]`);
  if (link) location.href = link.href;
}
if (one("[data-step-link]")) stepping = follow;

// Stepping through a run: the next row, and what was known at it.
const space = one(".space");
if (space) {
  const go = (row, jump = false) => {
    for (const old of all(".row.on, .row.here", space)) old.classList.remove("on", "here");
    row.classList.add("on");
    const frame = space.getBoundingClientRect();
    const box = row.getBoundingClientRect();
    if (jump || box.top < frame.top + 60 || box.bottom > frame.bottom - 40) {
      space.scrollTop += box.top - frame.top - frame.height / 2;
    }
    const step = Number(row.dataset.step);
    for (const table of all(".knew tbody")) {
      let last = null;
      for (const known of all("tr[data-step-row]", table)) {
        known.classList.remove("on");
        if (Number(known.dataset.stepRow) <= step) last = known;
      }
      last?.classList.add("on");
    }
    say(`Step ${step}`);
  };
  const start = one(".row.here", space);
  if (start) space.scrollTop += start.getBoundingClientRect().top - space.getBoundingClientRect().top - space.clientHeight * .6;
  stepping = (by) => {
    const list = all(".row[data-step]", space);
    const now = one(".row.on, .row.here", space);
    const next = list[(now ? list.indexOf(now) : -1) + by];
    const chunk = now?.closest(".chunk");
    const beyond = chunk && (by > 0 ? chunk.nextElementSibling : chunk.previousElementSibling);
    if (packed && now && (!next || next.closest(".chunk") !== chunk) && beyond?.matches(".chunk.packed")) {
      unpack(beyond);
      return stepping(by);
    }
    if (next) return go(next);
    if (!packed) follow(by);
  };
  const goTo = (step) => {
    const chunk = all(".chunk.packed", space).find(({ dataset }) => Number(dataset.first) <= step && step <= Number(dataset.last));
    if (chunk) unpack(chunk);
    const row = all(".row[data-step]", space).findLast((row) => Number(row.dataset.step) <= step);
    if (row) go(row, true);
  };
  for (const link of all("[data-goto]")) {
    link.addEventListener("click", (event) => {
      event.preventDefault();
      goTo(Number(link.dataset.goto));
      space.scrollIntoView({ block: "nearest" });
    });
  }
  space.addEventListener("click", (event) => {
    const row = event.target.closest(".row[data-step]");
    if (row) go(row);
  });
  // A deep link to a step of a page that stands alone.
  const wanted = /^#s(\d+)$/.exec(location.hash);
  if (wanted) goTo(Number(wanted[1]));
}
