// The script of the viewer: keys, zoom, highlighting, following the log. Pages also work without it.

const one = (selector, from = document) => from.querySelector(selector);
const all = (selector, from = document) => [...from.querySelectorAll(selector)];
const root = document.documentElement;
function made(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

// Another page of the viewer; null if it cannot be had.
async function fetched(link) {
  try {
    const answer = await fetch(link, { signal: AbortSignal.timeout(20_000) });
    // The session has ended. The page of this address is now the form to sign in, which says why.
    if ([401, 403].includes(answer.status) && one("#sign-out")) {
      document.body.replaceChildren();
      location.reload();
      return new Promise(() => {});
    }
    return answer.ok ? new DOMParser().parseFromString(await answer.text(), "text/html") : null;
  } catch { return null; }
}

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

document.addEventListener("click", ({ target }) => {
  const button = target.closest("button");
  if (button?.dataset.do) doing[button.dataset.do](button.value);
  if (button?.dataset.copy) copy(button.dataset.copy, button.dataset.what ?? "Text");
});

// The server writes times in UTC. Local time is a choice.
let isLocal = memory.get("zone") === "local";
const aheadMinutes = (date) => (isLocal ? -date.getTimezoneOffset() : 0);
function zoned(page = document) {
  for (const time of all("time[datetime]", page)) {
    const date = new Date(time.dateTime);
    if (Number.isNaN(date.getTime())) continue;
    const [day, clock] = new Date(date.getTime() + aheadMinutes(date) * 60_000).toISOString().slice(0, -1).split("T");
    time.replaceChildren(made("span", { className: "day" }, `${day} `), clock);
  }
  for (const label of all(".zone", page)) label.textContent = isLocal ? "local" : "UTC";
}
function zone() {
  isLocal = !isLocal;
  memory.set("zone", isLocal ? "local" : "utc");
  zoned();
  say(`Times in ${isLocal ? Intl.DateTimeFormat().resolvedOptions().timeZone : "UTC"}`);
}
// Makes a page ready to be shown: this one, or a newer state of it.
function prepare(page) {
  for (const button of all("[data-do], [data-copy]", page)) button.hidden = false;
  for (const table of all(".scroll", page)) table.tabIndex = 0;
  if (isLocal) zoned(page);
  return page;
}
prepare(document);
for (const button of all("button.zone")) button.hidden = !one("time, #q[name=q]");

// A time in a filter is meant in the zone that is shown. The filter says so, and so its link means the same to everyone.
document.addEventListener("submit", ({ target: { elements: { q } } }) => {
  if (!q) return;
  const quotedOrTime = /"(?:\\.|[^"\\])*"|[“„][^“”]*[“”]|(?:^|\s)(?:[-!]?(?:after|before):(?:(\d{4}-\d\d-\d\d)T)?)?(\d\d?):(\d\d?)(?::\d\d?(?:\.\d+)?)?(?=\s|$)/g;
  q.value = q.value.replace(quotedOrTime, (word, day, hour, minute) => {
    const ahead = hour && aheadMinutes(new Date((day ? new Date(`${day}T12:00`) : new Date()).setHours(hour, minute)));
    return ahead ? word + (ahead > 0 ? "+" : "-") + new Date(Math.abs(ahead) * 60_000).toISOString().slice(11, 16) : word;
  });
});

// Rows and nodes: one of them is on.
const rows = () => all("tr[data-p], li[data-p], .node[data-p]").filter((row) => row.checkVisibility());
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
// A box that leads nowhere opens with the keyboard too.
document.addEventListener("keydown", ({ key, target }) => {
  if (key === "Enter" && target.matches(".calls .node")) target.dispatchEvent(new MouseEvent("click", { bubbles: true }));
});
for (const node of all(".node.selected")) turnOn(node, false);

// An event's payload, beside the picture. A page that stands alone has it in itself.
async function beside(node) {
  const link = node.getAttribute("href");
  const payload = one(`[data-payload="${node.dataset.p}"]`) ?? (link && (await fetched(link))?.querySelector("pre.payload"));
  if (on !== node) return;
  closeBeside();
  if (!payload) return say("Cannot load the payload");
  node.closest(".picture").before(made("aside", { id: "beside", ariaLabel: "Payload" },
    made("h3", {}, node.dataset.title ?? (one(".name", node) ?? one("title", node))?.textContent ?? "Event"),
    made("pre", {}, payload.textContent),
    link ? made("a", { href: link, className: "button" }, "Open") : "", " ",
    made("button", { type: "button", onclick: closeBeside }, "Close")));
  node.scrollIntoView({ block: "nearest", inline: "nearest" });
}
function closeBeside() {
  one("#beside")?.remove();
}
function centre(node) {
  const picture = node.closest(".picture");
  if (!picture) return;
  const [box, frame] = [node.getBoundingClientRect(), picture.getBoundingClientRect()];
  picture.scrollLeft += box.left + box.width / 2 - frame.left - frame.width / 2;
  picture.scrollTop += box.top + box.height / 2 - frame.top - frame.height / 2;
}

// Zoom: a picture's size changes, never its layout. The stylesheet fits it until it is zoomed, down to reading size.
const SCALE_MAX = 4;
const SCALE_LEGIBLE = .75;
// The height that the window has left for a picture.
let room = 0;
function scalesOf(picture) {
  const [{ width, height }, shown] = [one("svg", picture).viewBox.baseVal, one("svg", picture).getBoundingClientRect()];
  const wide = Math.min(1, picture.clientWidth / width);
  return { now: Math.min(shown.width / width, shown.height / height), wide, fit: Math.max(SCALE_LEGIBLE, Math.min(wide, (room - 2) / height)) };
}
// The point of the window stays where it is.
function scale(picture, wanted, point) {
  const [svg, { now, fit }, frame] = [one("svg", picture), scalesOf(picture), picture.getBoundingClientRect()];
  const [to, before, { width, height }] = [Math.min(SCALE_MAX, Math.max(fit, wanted)), svg.getBoundingClientRect(), svg.viewBox.baseVal];
  const { x, y } = point ?? { x: frame.left + frame.width / 2, y: frame.top + frame.height / 2 };
  const fromMiddle = [(x - before.left - before.width / 2) / now, (y - before.top - before.height / 2) / now];
  const isZoomed = picture.classList.toggle("zoomed", to > fit * 1.01);
  Object.assign(svg.style, { width: isZoomed ? `${width * to}px` : "", height: isZoomed ? `${height * to}px` : "" });
  const after = svg.getBoundingClientRect();
  picture.scrollBy(after.left + after.width / 2 + fromMiddle[0] * to - x, after.top + after.height / 2 + fromMiddle[1] * to - y);
}
function zoom(how) {
  const picture = one(".fitted:has(> svg)");
  if (!picture) return;
  const { now } = scalesOf(picture);
  scale(picture, { in: now * 1.25, out: now / 1.25, full: 1, fit: 0 }[how]);
  if (!document.activeElement.matches("button, .node")) picture.focus({ preventScroll: true });
}
const fitted = new WeakSet();
function fitPicture() {
  const picture = one(".fitted:has(> svg)");
  if (!picture) return;
  const svg = one("svg", picture);
  const { width, height } = svg.viewBox.baseVal;
  Object.assign(svg.style, { minWidth: `${width * SCALE_LEGIBLE}px`, minHeight: `${height * SCALE_LEGIBLE}px` });
  if (fitted.has(picture)) return;
  fitted.add(picture);
  room = Math.max(innerHeight * .4, innerHeight - picture.getBoundingClientRect().top - scrollY - 12);
  // A picture that cannot be read in that room gets the height of the window, and the page scrolls.
  if (height * SCALE_LEGIBLE > room) room = Math.max(room, innerHeight - 90);
  root.style.setProperty("--room", `${room}px`);
  // A tall picture fits only the width. One that is too wide as well is scrolled.
  const { fit, wide } = scalesOf(picture);
  if (fit === SCALE_LEGIBLE) {
    scale(picture, wide * .97);
    centre(one(".node.selected", picture) ?? one(".causation .node.wrong", picture) ?? one(".node", picture) ?? picture);
  }
  // The page scrolls on where the wheel cannot zoom out, and back until the picture's top is seen.
  picture.addEventListener("wheel", (event) => {
    const isOfPage = event.deltaY > 0 ? !picture.matches(".zoomed") : picture.getBoundingClientRect().top < 0;
    if (event.shiftKey || Math.abs(event.deltaX) >= Math.abs(event.deltaY) || (isOfPage && !event.ctrlKey)) return;
    event.preventDefault();
    const pixels = Math.max(-120, Math.min(120, event.deltaY * (event.deltaMode ? 40 : 1)));
    scale(picture, scalesOf(picture).now * Math.exp(-pixels / 500), event);
  }, { passive: false });
  // A drag moves the picture, and is no click. A finger scrolls it by itself.
  let dragged = 0;
  picture.addEventListener("pointerdown", () => { dragged = 0; });
  picture.addEventListener("dragstart", (event) => event.preventDefault());
  picture.addEventListener("pointermove", ({ buttons, pointerType, pointerId, movementX, movementY }) => {
    if (buttons !== 1 || pointerType !== "mouse") return;
    dragged += Math.abs(movementX) + Math.abs(movementY);
    if (dragged > 4) picture.setPointerCapture(pointerId);
    picture.scrollBy(-movementX, -movementY);
  });
}
fitPicture();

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
  theme, help, zone, zoom,
  link: () => copy(location.href, "Link"),
};

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const typing = event.target.closest("input:not([type=checkbox]), textarea, select");
  if (event.key === "Escape") {
    if (typing) typing.blur();
    unlight();
    turnOn(null);
    closeBeside();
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

// Following the log. Nothing changes while somebody points at it, works in it, or has selected a part of it.
const FOLLOW_MS = 1500;
// A click leaves the focus on what was clicked, so only the keyboard's focus counts, and not on a button that copies.
const isHeld = () => !getSelection().isCollapsed || Boolean(one(
  "main :is(.card, table, .history, .picture, .actions):hover, main :is(select:focus, :focus-visible:not([data-copy])), main .on, #beside"));
let updated = new Date();
function showState(state) {
  if (state === "live" || state === "slow") updated = new Date();
  const clock = new Date(updated.getTime() + aheadMinutes(updated) * 60_000).toISOString().slice(11, 19);
  const since = `since ${clock} ${isLocal ? "local time" : "UTC"}`;
  const [tone, words] = {
    live: ["good", "live"],
    slow: ["warn", `Not updated ${since}: this page takes long, so it follows slowly`],
    held: ["warn", `paused ${since}, while you point at or select something`],
    away: ["bad", `Not updated ${since}: the viewer does not send this page. Reload to see why.`],
  }[state];
  if (one("#live").textContent !== words) Object.assign(one("#live"), { className: `chip ${tone}`, textContent: words });
}

// Changes only what differs, so that open payloads, scrolled tables and zoomed pictures stay as they are.
function patch(shown, fresh) {
  if (shown.isEqualNode(fresh)) return;
  if (shown.nodeName !== fresh.nodeName || shown.id !== fresh.id || !shown.attributes) return shown.replaceWith(fresh);
  if (shown.matches(".fitted") !== fresh.matches(".fitted")) return shown.replaceWith(fresh);
  const isOfServer = (name) => name !== "open" && name !== "style" && !shown.matches(".fitted");
  for (const { name } of [...shown.attributes]) if (isOfServer(name) && !fresh.hasAttribute(name)) shown.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (isOfServer(name)) shown.setAttribute(name, value);
  const [olds, news] = [[...shown.childNodes], [...fresh.childNodes]];
  news.forEach((node, at) => (olds[at] ? patch(olds[at], node) : shown.append(node)));
  for (const node of olds.slice(news.length)) node.remove();
}

// A page that takes long is asked for less often.
const [SLOW_MS, PAUSE_MAX_MS] = [5000, 30_000];
const pauseAfter = (took, isWhole) => Math.max(FOLLOW_MS, Math.min(PAUSE_MAX_MS, took * 10), isWhole ? took * 3 : 0);
const showPace = (pause) => showState(pause > SLOW_MS ? "slow" : "live");
async function followPage(pause = FOLLOW_MS) {
  await new Promise((resolve) => setTimeout(resolve, pause));
  if (document.hidden) return followPage();
  const [began, address] = [performance.now(), location.href];
  const page = await fetched(address);
  const isWhole = page && await search(page, isHeld);
  const next = pauseAfter(performance.now() - began, isWhole);
  if (isWhole && !isHeld() && address === location.href) patch(one("main"), one("main", prepare(page)));
  fitPicture();
  if (page && isHeld()) showState("held");
  else if (isWhole) showPace(next);
  else showState("away");
  if (one(FOLLOWS)) followPage(next); else stopFollowing();
}
const FOLLOWS = "main[data-follows], #judging, [data-refresh]";
// A page that does not follow still notices the end of its session.
function stopFollowing() {
  one("#live")?.replaceChildren();
  if (one("#sign-out")) setInterval(() => document.hidden || fetched(new URL("help", import.meta.url)), 2 * FOLLOW_MS);
}
const searchBegan = performance.now();
search(document).then((isWhole) => {
  if (!one(FOLLOWS)) return stopFollowing();
  const pause = pauseAfter(performance.now() - searchBegan, isWhole);
  showPace(pause);
  followPage(pause);
});

// A branch of the rails opens and closes in its place.
document.addEventListener("click", async (event) => {
  const link = event.target.closest("a[data-in-place]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  const [address, { pathname, search, hash }] = [link.href, link];
  const page = await fetched(address);
  if (!page) return location.assign(address);
  history.replaceState(null, "", pathname + search);
  patch(one("main"), one("main", prepare(page)));
  // For the keyboard, the focus stays in the row.
  if (event.detail) document.activeElement.blur(); else (one(`${hash} [data-in-place]`) ?? one(`${hash} a`))?.focus();
});

// A search goes on until its page is full or the log has ended. The server reads a piece of the log for each request.
// It completes this page, or a newer state of it, and returns whether it has come to its end.
async function search(page, mustStop = () => false) {
  const told = one("#searched[data-goes-on]", page);
  if (!told) return true;
  const [body, way] = [one("#rows", page), told.dataset.goesOn];
  const onwards = `nav.pages > :nth-child(${way === "next" ? 3 : 2})`;
  const lacking = () => told.dataset.rows - body.rows.length;
  while (one(".more", told) && lacking() > 0) {
    if (mustStop()) return false;
    const more = one(".more", told);
    const advice = [...more.childNodes];
    more.replaceChildren("Searching…");
    const piece = await fetched(`${one(onwards, page).getAttribute("href")}&rows=${lacking()}`);
    if (!piece) { more.replaceChildren(...advice); return false; }
    body[way === "next" ? "append" : "prepend"](...all("#rows tr", prepare(piece)));
    one(onwards, page).replaceWith(one(onwards, piece));
    told.replaceChildren(...one("#searched", piece).childNodes);
    one(".found", told)?.replaceChildren(`${body.rows.length} ${body.rows.length === 1 ? "event" : "events"}`);
  }
  return true;
}

// Suggestions for the last word of a filter: what the log has, and the keys on this page.
const [q, terms] = [one("#q"), one("#terms")];
if (q && terms) {
  const keys = all("a[href*='/key/'][title]").map(({ title }) => `key:${/^[\w.-]+$/.test(title) ? title : JSON.stringify(title).replaceAll("*", "\\*")}`);
  const known = [...all("option", terms).map((option) => option.value), ...new Set(keys)];
  q.addEventListener("input", () => {
    const at = q.value.lastIndexOf(" ") + 1;
    const word = q.value.slice(at).toLowerCase();
    const fitting = known.filter((term) => term.toLowerCase().includes(word)).slice(0, 12);
    terms.replaceChildren(...fitting.map((term) => new Option("", q.value.slice(0, at) + term)));
  });
}

// Windows of a diagram that were compressed.
function markupOf(chunk) {
  const bytes = Uint8Array.from(atob(chunk.dataset.packed), (letter) => letter.charCodeAt(0));
  return new Response(new Response(bytes).body.pipeThrough(new DecompressionStream("deflate"))).text();
}
async function unpack(chunk) {
  const markup = await markupOf(chunk);
  if (!chunk.matches(".packed")) return;
  chunk.innerHTML = markup;
  chunk.classList.remove("packed");
  chunk.style.height = "";
  if (chunk.parentNode.matches(".filtered")) sieve(chunk);
}
for (const space of all(".file .space")) {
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

// A file filters its rows itself. Windows without a match stay packed.
const filters = one("[data-filters]");
async function sieve(chunk) {
  const markup = chunk.matches(".filtered > .packed") && await markupOf(chunk);
  const [host, text] = [filters.elements.host.value, filters.elements.text.value.trim().toLowerCase()];
  const content = markup && chunk.matches(".packed") ? made("template", { innerHTML: markup }).content : chunk;
  for (const row of all(".row", content)) {
    const own = one(".host", row).textContent;
    const isIts = !host || !own || [own, own.replace(/-[^-]*$/, "")].includes(host);
    row.hidden = !isIts || !`${own} ${one(".what", row).textContent}`.toLowerCase().includes(text);
  }
  chunk.hidden = content !== chunk && !one(".row:not([hidden])", content);
}
for (const kind of ["submit", "change"]) filters?.addEventListener(kind, (event) => {
  event.preventDefault();
  const space = one(".space.hosts");
  space.classList.toggle("filtered", Boolean(filters.elements.host.value || filters.elements.text.value));
  all(".chunk", space).forEach(sieve);
});

// The page of a campaign shows what contains a text, and the findings of one state.
function searchCampaign(form) {
  const plain = (text) => text.toLowerCase().replace(/["`]/g, "").replace(/\s+/g, " ");
  const items = all("[data-searched]");
  let opened = [];
  const reveal = (element) => {
    for (let fold = element?.closest("details"); fold; fold = fold.parentElement.closest("details")) {
      if (!fold.open) opened.push(fold);
      fold.open = true;
    }
  };
  const apply = () => {
    const [text, state] = [plain(form.elements.text.value).trim(), form.elements.state?.value];
    const hasText = (element) => plain(element.textContent).includes(text);
    for (const fold of opened) fold.open = false;
    opened = [];
    for (const hit of all(".hit")) hit.classList.remove("hit");
    const chosen = items.filter((item) => !state || (item.dataset.state ?? state) === state);
    // Most runs have all statements of the test, so those count only if no story has the text.
    const told = chosen.filter((item) => (one(".statements", item) ? all(":scope > :not(.statements)", item) : [item]).some(hasText));
    const shown = told.length ? told : chosen.filter(hasText);
    for (const item of items) {
      item.hidden = !shown.includes(item);
      const hits = text && !item.hidden ? all("[data-line]", item).filter(hasText) : [];
      for (const hit of hits) hit.classList.add("hit");
      reveal(hits[0]);
    }
    for (const part of all("[data-searched-part]")) part.hidden = !one("[data-searched]:not([hidden])", part);
    const isInVain = text && items.every((item) => item.hidden);
    form.elements.result.value = isInVain ? "Nothing contains that. Statements are kept only for runs that failed." : "";
  };
  // A link to a finding opens it, also if the search has hidden it.
  const show = (hash) => {
    const target = document.getElementById(hash.slice(1));
    if (target?.closest("[hidden]")) { form.reset(); apply(); }
    reveal(target);
  };
  form.hidden = false;
  form.addEventListener("input", apply);
  form.addEventListener("submit", (event) => { event.preventDefault(); event.stopPropagation(); });
  for (const link of all("a[href^='#']")) link.addEventListener("click", () => show(link.hash));
  show(location.hash);
}
all("[data-search]").forEach(searchCampaign);

// Steps that are pages of their own: of two runs side by side.
function follow(by) {
  const link = one(`[data-step-link="${by}"]`);
  if (link) location.href = link.href;
}
if (one("[data-step-link]")) stepping = follow;

// Stepping through a run: the next row, and what was known at it.
function stepThrough(space) {
  const packed = space.matches(".file .space");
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
    if (!packed) remember(step);
    say(`Step ${step}`);
  };
  // The address, the tabs and the form of a served page name the step too.
  const withStep = (address, step) => {
    const url = new URL(address);
    url.searchParams.set("step", step);
    return url;
  };
  const remember = (step) => {
    const view = one("#diagram + .tabs [aria-current]");
    if (view) history.replaceState(null, "", withStep(view.href, step));
    for (const link of all("#diagram + .tabs a")) link.href = withStep(link.href, step);
    for (const input of all("form.moment [name=step]")) input.value = step;
  };
  const enter = () => {
    stepping = step;
    const start = one(".row.here", space);
    if (start) space.scrollTop += start.getBoundingClientRect().top - space.getBoundingClientRect().top - space.clientHeight * .6;
    // Behind many lanes, the words would begin off the screen.
    const words = start && one("text.words", start)?.getBoundingClientRect();
    if (words) {
      const frame = space.getBoundingClientRect();
      space.scrollLeft += Math.min(words.left - frame.left - 8, words.left + Math.min(words.width, 520) - frame.right);
    }
  };
  const step = (by) => {
    const list = all(".row[data-step]:not([hidden])", space);
    const now = one(".row.on, .row.here", space);
    const next = list[(now ? list.indexOf(now) : -1) + by];
    const chunk = now?.closest(".chunk");
    const beyond = chunk && (by > 0 ? chunk.nextElementSibling : chunk.previousElementSibling);
    if (packed && now && (!next || next.closest(".chunk") !== chunk) && beyond?.matches(".chunk.packed")) {
      return unpack(beyond).then(() => step(by));
    }
    if (next) return go(next);
    const link = one(`[data-step-link="${by}"][data-beyond]`);
    if (link) location.href = withStep(link.href, link.dataset.beyond);
  };
  for (const link of all("[data-step-link]")) {
    link.addEventListener("click", (event) => { event.preventDefault(); step(Number(link.dataset.stepLink)); });
  }
  const goTo = async (step) => {
    const chunk = all(".chunk.packed", space).find(({ dataset }) => Number(dataset.first) <= step && step <= Number(dataset.last));
    if (chunk) await unpack(chunk);
    const row = all(".row[data-step]", space).findLast((row) => Number(row.dataset.step) <= step);
    if (row) go(row, true);
  };
  const details = space.closest("details");
  details?.addEventListener("toggle", () => details.open && enter());
  if (!details || details.open) enter();
  for (const link of details ? all("[data-goto]", details) : []) {
    link.addEventListener("click", (event) => {
      event.preventDefault();
      goTo(Number(link.dataset.goto));
      space.scrollIntoView({ block: "nearest" });
    });
  }
  space.addEventListener("click", (event) => {
    const row = event.target.closest(".row[data-step]");
    stepping = step;
    if (row) go(row);
  });
  // A deep link to a step of a page that stands alone.
  const wanted = /^#s(\d+)$/.exec(location.hash);
  if (wanted && details?.id === "records") details.open = true;
  if (wanted) goTo(Number(wanted[1]));
}
all(".space").forEach(stepThrough);
