/** The route and the parameters of a request of Express. */

import { parse as parseQuery, unescape } from "node:querystring";

import type { Request } from "express";

// A route whose segments are each fixed, or one parameter.
const PLAIN_ROUTE = /^(\/(:\w+|[^/:*{}\\]*))+$/;

/** A route stays in the log for ever. So each segment whose pattern Express does not tell, as in a router's prefix, becomes a parameter. */
export function routeOf(request: Request): { route: string; parameters: object } {
  const { path } = (request.route ?? {}) as { path?: unknown };
  const isPlain = typeof path === "string" && PLAIN_ROUTE.test(path);
  const unknown = segmentsOf(isPlain ? request.baseUrl : request.baseUrl + request.path);
  // A secret is known by its name.
  const nameOf = (value: string) => (isPlain ? undefined : Object.keys(request.params).find((name) => request.params[name] === value));
  const segments = unknown.map((value, n) => [nameOf(value) ?? `segment${n + 1}`, value] as const);
  const own = isPlain && (path !== "/" || segments.length === 0) ? path : "";
  const route = segments.map(([name]) => `/{${name}}`).join("") + own;
  return { route, parameters: { ...request.query, ...Object.fromEntries(segments), ...request.params } };
}

/** The parameters as the client has sent them. They are those of `routeOf`, unless that lacks or has changed something. */
export function sentParametersOf({ originalUrl }: Request, route: string): object {
  const [, path = "", query = ""] = /^(?:\w+:\/\/[^/?]*)?([^?]*)\??(.*)$/s.exec(originalUrl) ?? [];
  const [patterns, values] = [route.replace(/\/$/, "").split("/").slice(1), segmentsOf(path.replace(/\/$/, ""))];
  const parameters = new Map<string, unknown>();
  // Each name is taken once, so that no value hides another.
  const add = (name: string, value: unknown): unknown => (parameters.has(name) ? add(`${name}'`, value) : parameters.set(name, value));
  values.forEach((value, n) => {
    const name = /^(?::(\w+)|\{(.+)\})$/.exec(patterns[n] ?? "");
    if (name || value.toLowerCase() !== patterns[n]?.toLowerCase()) add(name?.[1] ?? name?.[2] ?? `segment${n + 1}`, value);
  });
  for (const [name, value] of Object.entries(parseQuery(query, "&", "=", { maxKeys: 0 }))) add(name, value);
  return Object.fromEntries(parameters);
}

export function segmentsOf(path: string): string[] {
  return path.split("/").slice(1).map((segment) => unescape(segment));
}
