// What the feed `raft` says of the replicas, and how their roles are shown.

/** @typedef {import("../../shell/states.js").Tone} Tone */
/**
 * @typedef {{first: number, last: number, commit: number, applied: number, terms: number[],
 *   subjects?: string[], notable: boolean[]}} Log
 */
/** @typedef {{index: number, term: number, subject: string, state: "open" | "committed" | "lost"}} Write */
/**
 * @typedef {object} Replica
 * @property {string} name
 * @property {string} role
 * @property {number | null} term
 * @property {Log | null} log
 * @property {{match: number, state: string, active: boolean} | null} progress
 * @property {string[]} faults
 * @property {string[]} duties
 */
/** @typedef {{from: string, to: string, type: string, entries: number, refused: boolean, lost: boolean}} Message */
/**
 * @typedef {object} Picture
 * @property {{state: string, leader: string, voters: number, majority: number}} quorum
 * @property {Replica[]} replicas
 * @property {{ends: [string, string], state: string, label: string}[]} links
 * @property {Message[]} messages
 * @property {{id: number, at: number | null, tone: Tone, text: string}[]} story
 * @property {Write[]} writes
 * @property {string[]} targets
 */

/** @type {Record<string, [Tone, string]>} */
export const ROLES = {
  leader: ["good", "Leader"],
  follower: ["idle", "Follower"],
  learner: ["busy", "Learner"],
  "pre-candidate": ["busy", "Pre-candidate"],
  candidate: ["busy", "Candidate"],
  killed: ["bad", "Killed"],
  paused: ["warning", "Paused"],
  silent: ["bad", "No response"],
  unknown: ["idle", "Not traced"],
};

/** @param {Replica} replica */
export function isAway({ role }) {
  return ["killed", "paused", "silent", "unknown"].includes(role);
}
