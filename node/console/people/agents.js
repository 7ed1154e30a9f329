// User agents in a few words.

/** Browsers also name those that they descend from, so the order matters. */
const BROWSERS = [
  ['Edg', 'Edge'],
  ['OPR/', 'Opera'],
  ['Firefox/', 'Firefox'],
  ['Chrome/', 'Chrome'],
  ['Safari/', 'Safari'],
];
const SYSTEMS = [
  ['Android', 'Android'],
  ['like Mac OS', 'iOS'],
  ['Mac OS', 'macOS'],
  ['Windows', 'Windows'],
  ['Linux', 'Linux'],
];
const CHARACTERS_MAX = 24;

/** A browser with its system, or the first word of another user agent. @param {string} agent */
export function program(agent) {
  const named = (/** @type {string[][]} */ table) => table.find(([mark]) => agent.includes(mark))?.[1];
  if (named(BROWSERS)) return [named(BROWSERS), named(SYSTEMS)].filter(Boolean).join(' on ');
  const [word] = agent.split(' ');
  return word.length > CHARACTERS_MAX ? `${word.slice(0, CHARACTERS_MAX)}…` : word;
}
