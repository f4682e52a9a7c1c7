/** Who has sent a request of Express. A kept response goes only to them. */

import type { Request } from "express";

import { sentBodyOf } from "./sent-bodies.js";

const ID_FIELDS = ["id", "_id", "sub", "userId", "user_id", "uid"];

/** What the usual packages for logins attach. */
interface Login {
  /** Passport. */
  user?: unknown;
  /** express-jwt has the claims themselves, and express-oauth2-jwt-bearer has them as `payload`. */
  auth?: { payload?: unknown };
  /** express-session. */
  session?: { passport?: { user?: unknown }; user?: unknown; userId?: unknown; user_id?: unknown };
  sessionID?: unknown;
}

/** All objects would have the same text, and so share their idempotency keys. */
export function callerOf(given: unknown): string | undefined {
  if (given === undefined || given === null) return undefined;
  if (typeof given === "string" || typeof given === "number" || typeof given === "bigint") return String(given);
  throw new TypeError("response.locals.caller is no text or number; give it the caller's id");
}

/** The user's id, which outlasts a renewed token, or else the credentials. Nothing if the request has neither. */
export function userOf(request: Request): string | undefined {
  const { user, auth, session, sessionID } = request as Login;
  const places = [user, auth?.payload ?? auth, session?.passport?.user, session?.user, session?.userId, session?.user_id];
  const id = places.map(idOfUser).find(Boolean);
  if (id) return `id\n${id}`;
  const [authorization, apiKey, cookie] = [sentHeader(request, "authorization", ", "), sentHeader(request, "x-api-key", ", "), sentHeader(request, "cookie", "; ")];
  // A client without a session gets a new one at each try, so only a session counts that it has named.
  const isKnownBySession = !authorization && !apiKey && typeof sessionID === "string" && sessionID !== "" && cookie?.includes(encodeURIComponent(sessionID));
  if (isKnownBySession) return `id\n${sessionID}`;
  // Unrelated cookies change between retries.
  const credentials = { authorization, "x-api-key": apiKey, cookie: /^bearer /i.test(authorization ?? "") ? undefined : cookie };
  const lines = Object.entries(credentials).flatMap(([name, value]) => (value === undefined ? [] : [`\n${name}: ${value}`]));
  return lines.length > 0 ? `credentials${lines.join("")}` : undefined;
}

function idOfUser(user: unknown): string | undefined {
  if (typeof user !== "object" || user === null) return textOfId(user);
  const fields = user as Record<string, unknown>;
  const id = ID_FIELDS.map((name) => textOfId(fields[name])).find(Boolean);
  // Two issuers of tokens may give one id to different users.
  return id && typeof fields.iss === "string" ? `${fields.iss} ${id}` : id;
}

function textOfId(id: unknown): string | undefined {
  if (typeof id === "string" || typeof id === "number" || typeof id === "bigint") return String(id);
  // That is an `ObjectId` of MongoDB.
  return (id as { toHexString?: () => string } | null | undefined)?.toHexString?.();
}

/** A middleware may have changed `headers`, but a mock has no others. */
function sentHeader(request: Request, name: string, separator: string): string | undefined {
  if (!sentBodyOf(request)) return request.get(name);
  const values = request.rawHeaders.filter((_, n, all) => n % 2 === 1 && all[n - 1]?.toLowerCase() === name);
  return values.length > 0 ? values.join(separator) : undefined;
}
