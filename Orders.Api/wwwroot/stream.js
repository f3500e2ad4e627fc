// Server-sent events with reconnection. A browser reconnects on its own after the end of a connection, but gives up
// after an error response. This module then opens a new connection.

const maxPauseMilliseconds = 10_000;
// A connection without an event for this time counts as lost. The service sends a heartbeat every 15 seconds.
const silenceMilliseconds = 25_000;

/**
 * Follows a stream until the returned function is called.
 * @param on A handler for each type of event, which gets its data.
 * @param onState Gets "live" or "lost".
 */
export function follow(path, { on, onState }) {
  let source = null;
  let refusals = 0;
  let retryTimer;
  let silenceTimer;
  let state;
  open();
  return close;

  function open() {
    close();
    source = new EventSource(path);
    restartSilenceTimer();
    source.addEventListener("open", onOpen);
    source.addEventListener("error", onError);
    source.addEventListener("heartbeat", restartSilenceTimer);
    for (const [kind, handle] of Object.entries(on)) {
      source.addEventListener(kind, event => {
        restartSilenceTimer();
        handle(dataOf(event));
      });
    }
  }

  function close() {
    source?.close();
    source = null;
    clearTimeout(retryTimer);
    clearTimeout(silenceTimer);
  }

  function onOpen() {
    refusals = 0;
    setState("live");
    restartSilenceTimer();
  }

  function onError(event) {
    const failed = event.target;
    if (failed !== source) {
      return;
    }

    setState("lost");
    if (failed.readyState !== EventSource.CLOSED) {
      return;
    }

    clearTimeout(silenceTimer);

    // With jitter, the browsers do not all reconnect at the same time when a service is available again.
    const pause = Math.min(maxPauseMilliseconds, 1000 * 2 ** refusals);
    const jitter = 0.75 + Math.random() / 2;
    refusals++;
    retryTimer = setTimeout(open, pause * jitter);
  }

  function onSilence() {
    setState("lost");
    open();
  }

  function restartSilenceTimer() {
    clearTimeout(silenceTimer);
    silenceTimer = setTimeout(onSilence, silenceMilliseconds);
  }

  function setState(next) {
    if (next !== state) {
      state = next;
      onState(next);
    }
  }
}

function dataOf(event) {
  try {
    return JSON.parse(event.data);
  } catch {
    return event.data;
  }
}
