// Talks to `podling ui`. All URLs are relative, so they contain the token.

/** @typedef {Record<string, string>} Parameters */

const RETRY_MILLISECONDS = 1000;
export const GONE =
  "`podling ui` does not respond. If it has ended, start it and open its new link.";

/**
 * Rejects with an error whose message is for the user.
 * @param {string} name
 * @param {Parameters} [parameters]
 */
export function query(name, parameters = {}) {
  return request(`query/${name}?${new URLSearchParams(parameters)}`, {});
}

/**
 * Rejects as `query` does.
 * @param {string} name
 * @param {object} body
 */
export function act(name, body) {
  return request(`action/${name}`, { method: "POST", body: JSON.stringify(body) });
}

/**
 * Follows a feed until `signal` is aborted or the feed ends. After an error it begins again.
 * @param {string} name
 * @param {Parameters} parameters
 * @param {{signal: AbortSignal, onData: (data: any) => void, onError: (message: string) => void}} follower
 */
export function subscribe(name, parameters, follower) {
  const { signal, onData, onError } = follower;
  if (signal.aborted) return;
  const url = new URL(`feed/${name}?${new URLSearchParams(parameters)}`, location.href);
  url.protocol = "ws:";
  const socket = new WebSocket(url);
  const close = () => socket.close();
  let problem = GONE;
  signal.addEventListener("abort", close);
  socket.onmessage = (event) => {
    const message = JSON.parse(event.data);
    if (signal.aborted) return;
    if ("data" in message) {
      // The next message is sent only after this, so a hidden page receives nothing.
      requestAnimationFrame(() => socket.readyState === WebSocket.OPEN && socket.send(""));
      onData(message.data);
    } else {
      problem = message.error ?? "";
    }
  };
  socket.onclose = () => {
    signal.removeEventListener("abort", close);
    if (signal.aborted || !problem) return;
    onError(problem);
    setTimeout(() => subscribe(name, parameters, follower), RETRY_MILLISECONDS);
  };
}

/**
 * @param {string} url
 * @param {RequestInit} options
 * @returns {Promise<any>}
 */
async function request(url, options) {
  const response = await fetch(url, options).catch(() => Promise.reject(new Error(GONE)));
  const content = await response.json().catch(() => ({ error: response.statusText }));
  if (!response.ok) throw new Error(content.error);
  return content;
}
