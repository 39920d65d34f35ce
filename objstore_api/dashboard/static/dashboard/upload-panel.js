// The upload panel of every page. It shows the status of the queue, and sends it the user's commands.
import { watchFiles } from "./upload-picker.js";

const QUEUE = new URL("upload-queue.js", import.meta.url);
const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];
const panel = document.getElementById("uploads");
const target = document.getElementById("upload-target")?.dataset;
const csrf = JSON.parse(document.body.getAttribute("hx-headers"))["X-CSRFToken"];
// Holds the number of unfinished uploads while the shared queue has entries.
const storageKey = `uploads-${panel.dataset.user}`;
const rows = new Map();
let connection = null;
let isShared = false;
let isActive = false;
let refreshedAt = performance.timeOrigin;

/** The port of a queue that survives navigation, or null if this browser cannot keep one alive. */
function openSharedQueue() {
  if (!window.SharedWorker) return null;
  const worker = new SharedWorker(QUEUE, {
    type: "module",
    name: storageKey,
    // Only a browser that supports this option reads it.
    get extendedLifetime() { return (isShared = true); },
  });
  worker.onerror = () => warn("The uploader could not be started. Reload the page and try again.");
  return isShared ? worker.port : null;
}

async function connect() {
  const unfinished = Number(localStorage.getItem(storageKey));
  let port = openSharedQueue();
  if (!port) {
    const channel = new MessageChannel();
    (await import(QUEUE)).attach(channel.port1);
    port = channel.port2;
  }
  port.addEventListener("message", ({ data }) => {
    if (unfinished && !data.total) warn(`The dashboard was closed during an upload, so up to ${unfinished} of the files may be missing. Upload them again.`);
  }, { once: true });
  port.onmessage = ({ data }) => update(data);
  return port;
}

async function send(command, details) {
  (await (connection ??= connect())).postMessage({ command, csrf, ...details });
}

function warn(textContent) {
  document.getElementById("messages").append(Object.assign(document.createElement("div"), { className: "alert alert-warning", textContent }));
}

function size(bytes) {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), UNITS.length - 1);
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${UNITS[power]}`;
}

function duration(seconds) {
  const minutes = Math.round(seconds / 60);
  if (seconds < 60) return `${Math.max(Math.ceil(seconds), 1)} s`;
  return minutes < 60 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

function rate({ sentBytes, totalBytes, leftBytes, speed }) {
  const amount = `${size(sentBytes)} of ${size(totalBytes)}`;
  if (!isActive || speed === null) return amount;
  return `${amount} · ${size(speed)}/s · ${speed ? `${duration(leftBytes / speed)} left` : "waiting for the server"}`;
}

function update(status) {
  ({ isActive } = status);
  if (isShared && status.total) localStorage.setItem(storageKey, status.unfinished);
  else localStorage.removeItem(storageKey);
  draw(status);
  // A refresh would drop the user's selection or close a menu.
  if (status.finishedAt > refreshedAt && !document.querySelector("#listing :is(:checked, :popover-open)")) {
    refreshedAt = status.finishedAt;
    document.body.dispatchEvent(new Event("uploaded"));
  }
}

function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

function draw(status) {
  const { counts, total, unfinished } = status;
  const words = { failed: "failed", exists: "already in the bucket", cancelled: "cancelled" };
  const problems = Object.keys(words).filter((state) => counts[state]).map((state) => `${counts[state]} ${words[state]}`);
  const advice = isShared ? "Uploads continue while you browse. Keep a dashboard tab open." : "Keep this page open. Until the uploads finish, links open in a new tab.";
  setText(panel.querySelector("[data-summary]"), [`Uploaded ${counts.done} of ${total}`, ...problems].join(", "));
  setText(panel.querySelector("[data-rate]"), rate(status));
  setText(panel.querySelector("[data-advice]"), isActive ? advice : "");
  panel.querySelector("progress").value = status.sentBytes / (status.totalBytes || 1);
  const offered = { replace: counts.exists, retry: counts.failed, cancelAll: unfinished, clear: !unfinished };
  for (const button of panel.querySelectorAll("[data-command]")) button.hidden = !offered[button.dataset.command];
  drawRows(status.rows);
  panel.hidden = !total;
}

// Rows are updated in place, so that their buttons keep the focus.
function drawRows(shown) {
  for (const [id, row] of rows) {
    if (shown.some((one) => one.id === id)) continue;
    row.remove();
    rows.delete(id);
  }
  for (const { id, name, message, progress } of shown) {
    if (!rows.has(id)) {
      rows.set(id, panel.querySelector("template").content.firstElementChild.cloneNode(true));
      panel.querySelector("ul").append(rows.get(id));
    }
    const row = rows.get(id);
    setText(row.querySelector("span"), name);
    setText(row.querySelector("small"), message);
    Object.assign(row.querySelector("progress"), { value: progress, hidden: Boolean(message) });
    row.querySelector("button").onclick = () => send("cancel", { id });
  }
}

for (const button of panel.querySelectorAll("[data-command]")) button.onclick = () => send(button.dataset.command);

if (target) {
  watchFiles((file, path = file.webkitRelativePath || file.name) => {
    isActive = true;
    send("add", { target: { ...target, csrf }, key: decodeURIComponent(target.prefix) + path, file });
    if (isShared && !Number(localStorage.getItem(storageKey))) localStorage.setItem(storageKey, 1);
  });
}

// A folder's page starts the queue early, so that it has the files before the user can move on.
function resume() {
  if (target || localStorage.getItem(storageKey) !== null) connection ??= connect();
}
for (const name of ["pageshow", "storage"]) addEventListener(name, resume);
addEventListener("pagehide", () => {
  if (!isShared || !connection) return;
  send("leave");
  connection = null;
});

// Without a shared queue, this page must stay.
addEventListener("click", (event) => {
  const link = event.target.closest("a[href]:not([href^='#'])");
  if (!link || !isActive || isShared) return;
  event.preventDefault();
  open(link.href, "_blank", "noopener");
});

// Closing the tab, reloading and going back all look the same here, so they all ask.
let browsingUntil = 0;
window.navigation?.addEventListener("navigate", ({ destination }) => {
  if (isShared && destination.url.startsWith(`${location.origin}/ui/`)) browsingUntil = performance.now() + 2000;
});
addEventListener("beforeunload", (event) => {
  if (isActive && performance.now() > browsingUntil) event.preventDefault();
});
