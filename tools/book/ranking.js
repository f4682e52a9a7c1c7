// Ranks the results of mdBook's search for whole questions.
//
// mdBook's own ranking lets one common word in a short heading beat a section that has all the others. This uses BM25 over the same
// sections: a rare word counts most, and a heading more than the text. Guides come before the reference where both fit.
// A long section, such as the table of limits, counts by its best passage.
"use strict";

/** @typedef {{ id: string, title: string, breadcrumbs: string, body: string }} Section */
/** @typedef {{ section: Section, weights: Map<string, number> }} Entry A section, or a passage of a long one. */

(() => {
  const { elasticlunr, search } = /** @type {any} */ (window);
  // The book of the repository's files has no search.
  if (!elasticlunr) return;

  const HEADING_WEIGHT = 4;
  const PAGE_TITLE_WEIGHT = 1;
  const USUAL_WORDS = 70;
  const LONG_WORDS = 600;
  const SATURATION = 2;
  const GUIDE_FACTOR = 1.15;
  const RELATED_FACTOR = 0.6;

  /** @type {[RegExp, string][]} */
  const SPELLINGS = [
    [/\bback(s|ed|ing)? up\b/g, "backup"],
    [/\bset(ting)? up\b/g, "setup"],
    [/\bpostgres\b/g, "postgresql"],
    [/\b(macos|macbook)\b/g, "mac"],
    [/\bk8s\b/g, "kubernetes"],
    [/\bcan['’]t\b/g, "cannot"],
    [/n['’]t\b/g, " not"],
    [/['’]s\b/g, ""],
  ];
  const FILLERS = new Set("dacapo enable instead make mean means possible see use using want way work works".split(" "));

  /** @param {string} word */
  function matters(word) {
    return word === "cannot" || (!FILLERS.has(word) && Boolean(elasticlunr.stopWordFilter(word)));
  }

  /** A name such as `lease_ms` counts as a whole, and by its parts. @param {string} text @returns {string[]} */
  function stemsOf(text) {
    const spelt = SPELLINGS.reduce((result, [other, usual]) => result.replace(other, usual), text.toLowerCase());
    const words = spelt.match(/[a-z0-9]+/g) ?? [];
    const names = spelt.match(/[a-z0-9]+([_-][a-z0-9]+)+/g) ?? [];
    return [...words.filter(matters).map((word) => elasticlunr.stemmer(word)), ...names];
  }

  // The manual has one word for each thing, and its readers have several.
  const SYNONYMS = [
    "accept ignore suppress silence",
    "app application",
    "auth authentication",
    "bug finding failure violation",
    "cannot miss",
    "config configuration setting",
    "consumer service subscriber",
    "db database",
    "debug debugger",
    "delete erase remove forget",
    "faster slow speed",
    "javascript node typescript",
    "limit maximum max",
    "mock stub fake",
    "replay reproduce",
    "shrink minimize minimise smaller",
    "tls ssl https",
  ].map(stemsOf);

  /** Passages overlap by half, so that each sentence or row is whole in one. @param {Section} section @returns {Section[]} */
  function passagesOf(section) {
    const words = section.body.split(" ");
    if (words.length < LONG_WORDS) return [section];
    const passages = [];
    for (let start = 0; start + USUAL_WORDS / 2 < words.length; start += USUAL_WORDS / 2) {
      passages.push({ ...section, body: words.slice(start, start + USUAL_WORDS).join(" ") });
    }
    return passages;
  }

  /** @param {Section} section @returns {Entry} */
  function entryOf(section) {
    const weights = new Map();
    /** @param {string[]} stems @param {number} weight */
    const add = (stems, weight) => stems.forEach((stem) => weights.set(stem, (weights.get(stem) ?? 0) + weight));
    const body = stemsOf(section.body);
    add(body, 2 / (1 + body.length / USUAL_WORDS));
    add(stemsOf(section.title), HEADING_WEIGHT);
    // The breadcrumbs are the page's group, if it has one, its title, and the section's heading.
    add(stemsOf(section.breadcrumbs.split("»").at(-2) ?? ""), PAGE_TITLE_WEIGHT);
    return { section, weights };
  }

  /** @type {Entry[]} */
  let entries = [];
  /** How many sections have each stem. @type {Map<string, number>} */
  const counts = new Map();

  /** Its synonyms or, for a word that is still being typed, what it may become. @param {string} stem */
  function relatedTo(stem) {
    const synonyms = SYNONYMS.find((group) => group.includes(stem));
    return synonyms ?? (counts.has(stem) ? [] : [...counts.keys()].filter((known) => known.startsWith(stem)));
  }

  /** @param {Entry} entry @param {string} stem */
  function scoreOf(entry, stem) {
    const weight = entry.weights.get(stem) ?? 0;
    const rarity = Math.log(1 + entries.length / (counts.get(stem) ?? 1));
    return (rarity * weight) / (weight + SATURATION);
  }

  /** Begins at the first sentence with a word of the question. @param {string} body @param {Set<string>} stems */
  function excerpt(body, stems) {
    const sentences = body.split(". ");
    const first = sentences.findIndex((sentence) => stemsOf(sentence).some((stem) => stems.has(stem)));
    const words = sentences.slice(Math.max(first, 0)).join(". ").split(" ");
    return words.slice(0, search.results_options.teaser_word_count).join(" ");
  }

  /** @param {string} question */
  elasticlunr.Index.prototype.search = function (question) {
    if (entries.length === 0) {
      const sections = Object.values(this.documentStore.docs);
      entries = sections.flatMap(passagesOf).map(entryOf);
      for (const section of sections) {
        for (const stem of entryOf(section).weights.keys()) counts.set(stem, (counts.get(stem) ?? 0) + 1);
      }
    }
    const stems = new Set(stemsOf(question));
    const terms = [...stems].map((stem) => ({ stem, related: relatedTo(stem) }));
    const results = entries.map((entry) => {
      let score = 0;
      for (const { stem, related } of terms) {
        score += Math.max(scoreOf(entry, stem), ...related.map((other) => RELATED_FACTOR * scoreOf(entry, other)));
      }
      if (search.doc_urls[entry.section.id].startsWith("guides/")) score *= GUIDE_FACTOR;
      return { ref: entry.section.id, doc: entry.section, score };
    });
    const ranked = results.filter(({ score }) => score > 0).sort((one, other) => other.score - one.score);
    const best = ranked.filter((result) => result === ranked.find(({ ref }) => ref === result.ref));
    const shown = best.slice(0, search.results_options.limit_results);
    return shown.map((result) => ({ ...result, doc: { ...result.doc, body: excerpt(result.doc.body, stems) } }));
  };

  // A result's page marks the words of the question, and would mark every letter "a" and "I".
  const list = /** @type {HTMLElement} */ (document.getElementById("mdbook-searchresults"));
  new MutationObserver(() => {
    list.querySelectorAll("a").forEach((link) => {
      const words = new URLSearchParams(link.search).get("highlight")?.toLowerCase().match(/[\w-]{2,}/g) ?? [];
      link.search = `highlight=${words.filter(matters).join("%20")}`;
    });
  }).observe(list, { childList: true });

  // A question in the page's address may have been answered before this file ran. mdBook searches again only for another text.
  if (list.children.length > 0) {
    const field = /** @type {HTMLInputElement} */ (document.getElementById("mdbook-searchbar"));
    for (const text of [`${field.value}?`, field.value]) {
      field.value = text;
      field.dispatchEvent(new KeyboardEvent("keyup"));
    }
  }
})();
