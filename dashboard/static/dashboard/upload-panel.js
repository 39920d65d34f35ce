// The queue of uploads: picking and dropping files, progress, retry and cancel.
import { Upload } from "./upload.js";

const PARALLEL_FILES = 4;
const UNFINISHED = ["waiting", "running", "failed", "exists"];
const panel = document.getElementById("uploads");
const prefix = decodeURIComponent(panel.dataset.prefix);
const entries = [];
const waiting = [];
let running = 0;
let drawing = null;

const inState = (...states) => entries.filter(({ state }) => states.includes(state));

function draw() {
  drawing = null;
  const words = { failed: "failed", exists: "already in the bucket", cancelled: "cancelled" };
  panel.querySelector("[role=status]").textContent = [
    `Uploaded ${inState("done").length} of ${entries.length}`,
    ...Object.keys(words).filter((state) => inState(state).length)
      .map((state) => `${inState(state).length} ${words[state]}`),
  ].join(", ");
  let sent = 0;
  let total = 0;
  for (const { upload, row } of inState("done", ...UNFINISHED)) {
    sent += upload.sentBytes;
    total += upload.file.size;
    if (row) row.querySelector("progress").value = upload.sentBytes / (upload.file.size || 1);
  }
  panel.querySelector("progress").value = sent / (total || 1);
  for (const button of panel.querySelectorAll("[data-all]")) button.hidden = !inState(button.dataset.all).length;
  panel.querySelector("[data-cancel-all]").hidden = !inState(...UNFINISHED).length;
  panel.hidden = false;
}

function drawSoon() {
  drawing ??= setTimeout(draw, 200);
}

function setState(entry, state, message = "") {
  entry.state = state;
  entry.row?.remove();
  entry.row = null;
  if (["running", "failed", "exists"].includes(state)) {
    entry.row = panel.querySelector("template").content.firstElementChild.cloneNode(true);
    entry.row.querySelector("span").textContent = entry.path;
    entry.row.querySelector("small").textContent = message;
    entry.row.querySelector("button").onclick = () => cancel(entry);
    panel.querySelector("ul").append(entry.row);
  }
  drawSoon();
}

function cancel(entry) {
  entry.upload.cancel();
  if (entry.state === "running") return;
  entry.upload.discard();
  setState(entry, "cancelled");
}

async function work() {
  running++;
  while (waiting.length) {
    const entry = waiting.shift();
    if (entry.state !== "waiting") continue;
    setState(entry, "running");
    try {
      await entry.upload.run();
      setState(entry, "done");
    } catch (error) {
      if (entry.upload.cancelled) setState(entry, "cancelled");
      else if (error.status === 412) setState(entry, "exists", "An object with this name exists.");
      else setState(entry, "failed", error.message);
    }
  }
  if (--running === 0) document.body.dispatchEvent(new Event("uploaded"));
}

function enqueue(entry) {
  if (entry.state === "exists") entry.upload.replace = true;
  setState(entry, "waiting");
  waiting.push(entry);
  if (running < PARALLEL_FILES) work();
}

function add(file, path = file.webkitRelativePath || file.name) {
  const upload = new Upload(panel.dataset, prefix + path, file, "versioned" in panel.dataset, drawSoon);
  entries.push({ path, upload });
  enqueue(entries.at(-1));
}

async function addDropped(item) {
  try {
    if (item.isFile) return add(await new Promise(item.file.bind(item)), item.fullPath.slice(1));
    const reader = item.createReader();
    // Each call returns only some of a directory's entries.
    for (let children; (children = await new Promise(reader.readEntries.bind(reader))).length;) {
      for (const child of children) await addDropped(child);
    }
  } catch (error) {
    const textContent = `${item.fullPath} could not be read and was left out: ${error.message}`;
    panel.before(Object.assign(document.createElement("div"), { className: "alert alert-danger", textContent }));
  }
}

for (const button of document.querySelectorAll("[data-pick]")) {
  const input = document.querySelector(button.dataset.pick);
  button.onclick = () => input.click();
  input.onchange = () => {
    for (const file of input.files) add(file);
    input.value = "";
  };
}
for (const button of panel.querySelectorAll("[data-all]")) {
  button.onclick = () => inState(button.dataset.all).forEach(enqueue);
}
panel.querySelector("[data-cancel-all]").onclick = () => inState(...UNFINISHED).forEach(cancel);

for (const name of ["dragover", "dragleave", "drop"]) {
  addEventListener(name, (event) => {
    if (!event.dataTransfer.types.includes("Files")) return;
    event.preventDefault();
    document.body.classList.toggle("dropping", name === "dragover");
    if (name !== "drop") return;
    for (const item of event.dataTransfer.items) {
      const dropped = item.webkitGetAsEntry();
      if (dropped) addDropped(dropped);
      else if (item.kind === "file") add(item.getAsFile());
    }
  });
}
addEventListener("beforeunload", (event) => {
  if (running) event.preventDefault();
});
addEventListener("pagehide", () => inState(...UNFINISHED).forEach(({ upload }) => upload.discard()));
