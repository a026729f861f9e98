// Lengths of time, which the API has in seconds.

import { counted } from "./listing.js";

export const HOUR_SECONDS = 3600;
export const DAY_SECONDS = 24 * HOUR_SECONDS;

/** @type {[string, number][]} */
const UNITS = [
  ["day", DAY_SECONDS],
  ["hour", HOUR_SECONDS],
  ["minute", 60],
];

/** In the largest unit that divides it. @param {number} seconds */
export function duration(seconds) {
  const [unit, length] = UNITS.find(([, one]) => seconds % one === 0) ?? ["second", 1];
  return counted(seconds / length, unit);
}
