// The queue of uploads. It runs in a shared worker, which outlives the page that gave it the files.
// Panels send it commands over message ports, and it sends them its status.
import { Upload } from "./upload.js";

const PARALLEL_FILES = 4;
const SHOWN_ROWS = 100;
const REPORT_MS = 250;
const SPEED_WINDOW_MS = 10_000;
const UNFINISHED = ["waiting", "running", "failed", "exists"];

const ports = new Set();
const waiting = [];
let entries = [];
let nextId = 0;
let running = 0;
let reporting = null;
let transferredBytes = 0;
let samples = [];
let finishedAt = 0;

const inState = (...states) => entries.filter(({ state }) => states.includes(state));
const sum = (chosen, bytesOf) => chosen.reduce((bytes, { upload }) => bytes + bytesOf(upload), 0);

/** Bytes per second over the last few seconds, or null while it is too early to say. */
function measureSpeed() {
  const now = performance.now();
  samples.push({ at: now, bytes: transferredBytes });
  while (samples[1]?.at < now - SPEED_WINDOW_MS) samples.shift();
  const seconds = (now - samples[0].at) / 1000;
  return seconds < 0.5 ? null : (transferredBytes - samples[0].bytes) / seconds;
}

function report() {
  reporting = null;
  const counts = { waiting: 0, running: 0, done: 0, failed: 0, exists: 0, cancelled: 0 };
  for (const { state } of entries) counts[state]++;
  const wanted = inState("done", ...UNFINISHED);
  const status = {
    counts,
    finishedAt,
    total: entries.length,
    unfinished: wanted.length - counts.done,
    isActive: running > 0,
    sentBytes: sum(wanted, (upload) => upload.sentBytes),
    totalBytes: sum(wanted, (upload) => upload.file.size),
    leftBytes: sum(inState("waiting", "running"), (upload) => upload.file.size - upload.sentBytes),
    speed: measureSpeed(),
    rows: [...inState("running"), ...inState("failed", "exists")].slice(0, SHOWN_ROWS).map(({ id, message, upload }) => (
      { id, message, name: `${upload.target.bucket}/${upload.key}`, progress: upload.sentBytes / (upload.file.size || 1) }
    )),
  };
  for (const port of ports) port.postMessage(status);
  if (running) reportSoon();
}

function reportSoon() {
  reporting ??= setTimeout(report, REPORT_MS);
}

function setState(entry, state, message = "") {
  Object.assign(entry, { state, message });
  reportSoon();
}

async function work() {
  if (running++ === 0) samples = [{ at: performance.now(), bytes: transferredBytes }];
  while (waiting.length) {
    const entry = waiting.shift();
    if (entry.state !== "waiting") continue;
    setState(entry, "running");
    try {
      await entry.upload.run();
      setState(entry, "done");
    } catch (error) {
      if (entry.upload.cancelled) setState(entry, "cancelled");
      else if (error.status === 412) setState(entry, "exists", "An object with this name exists. Replacing it cannot be undone.");
      else setState(entry, "failed", error.message);
    }
  }
  if (--running === 0) finishedAt = Date.now();
}

function enqueue(entry) {
  if (entry.state === "exists") entry.upload.replace = true;
  setState(entry, "waiting");
  waiting.push(entry);
  if (running < PARALLEL_FILES) work();
}

function cancel(entry) {
  entry.upload.cancel();
  if (entry.state === "running") return;
  entry.upload.discard();
  setState(entry, "cancelled");
}

const commands = {
  add({ target, key, file }) {
    const upload = new Upload(target, key, file, "versioned" in target, (bytes) => (transferredBytes += bytes));
    entries.push({ id: nextId++, upload });
    enqueue(entries.at(-1));
  },
  retry({ csrf }) {
    for (const entry of inState("failed")) {
      // Logging in again changes the token.
      entry.upload.target.csrf = csrf;
      enqueue(entry);
    }
  },
  replace: () => inState("exists").forEach(enqueue),
  cancel: ({ id }) => inState(...UNFINISHED).filter((entry) => entry.id === id).forEach(cancel),
  cancelAll: () => inState(...UNFINISHED).forEach(cancel),
  clear: () => (entries = inState(...UNFINISHED)),
  leave: (_, port) => ports.delete(port),
};

/** Serve one panel. */
export function attach(port) {
  ports.add(port);
  port.onmessage = ({ data }) => {
    commands[data.command](data, port);
    reportSoon();
  };
  clearTimeout(reporting);
  report();
}

// The first event occurs only in a shared worker, and the second only when the queue runs in a page.
addEventListener("connect", ({ ports: [port] }) => attach(port));
addEventListener("pagehide", () => inState(...UNFINISHED).forEach(({ upload }) => upload.discard()));
