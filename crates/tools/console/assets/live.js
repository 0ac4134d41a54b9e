// @ts-check
/**
 * The live state of the cluster. All tabs of a browser share one stream, because a browser opens at
 * most six connections to a server. The tab that holds a lock reads the stream and passes it on.
 */

const CHANNEL = 'dmq-live';
/** Without an event for this time, the shown state is outdated. */
export const OUTDATED_MS = 4000;

/** @param {(overview: any) => void} receive */
export function follow(receive) {
  const channel = new BroadcastChannel(CHANNEL);
  channel.onmessage = event => receive(event.data);
  const read = () =>
    new Promise(() => {
      const source = new EventSource('/api/v1/live');
      source.addEventListener('overview', event => {
        const overview = JSON.parse(/** @type {MessageEvent} */ (event).data);
        channel.postMessage(overview);
        receive(overview);
      });
      // A browser gives up after an error response, for example before the login.
      source.onerror = () => {
        if (source.readyState !== EventSource.CLOSED) return;
        setTimeout(() => reopen(source), 2000);
      };
    });
  /** @param {EventSource} closed */
  const reopen = closed => {
    closed.close();
    read();
  };
  // The promise never resolves, so the tab holds the lock until it closes.
  if (navigator.locks) navigator.locks.request(CHANNEL, read);
  else read();
}
