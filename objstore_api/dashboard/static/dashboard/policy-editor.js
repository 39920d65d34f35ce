// Gives each textarea[data-policy] line numbers and warnings, and connects the builder to one.
// The fragment #FIELD:FIRST-LAST selects those lines.

const CHECK_AFTER_MS = 500;
const MAX_NUMBERED_LINES = 9999;
const element = (tag, properties) => Object.assign(document.createElement(tag), properties);

async function ask(path, area, body = new FormData()) {
  body.set("csrfmiddlewaretoken", area.form.elements.csrfmiddlewaretoken.value);
  body.set("kind", area.dataset.policy);
  body.set("bucket", area.dataset.bucket ?? "");
  body.set("text", area.value);
  try {
    return await (await fetch(`/ui/policy/${path}/`, { method: "POST", body })).json();
  } catch {
    return { error: "The console did not answer, or you are logged out. Your text is unchanged." };
  }
}

function selectLines(area, first, last = first) {
  const offset = (count) => area.value.split("\n", count).reduce((sum, line) => sum + line.length + 1, 0);
  area.focus();
  area.setSelectionRange(offset(first - 1), offset(last) - 1);
  area.scrollTop = (first - 3) * parseFloat(getComputedStyle(area).lineHeight);
}

function enhance(area) {
  const frame = element("div", { className: "editor" });
  const gutter = element("div", { className: "gutter", ariaHidden: "true" });
  const list = element("div", { className: "findings", ariaLive: "polite" });
  area.before(frame, list);
  frame.append(area, gutter);

  const follow = () => (gutter.scrollTop = area.scrollTop);
  const number = () => {
    gutter.replaceChildren(...area.value.split("\n", MAX_NUMBERED_LINES).map(() => element("div")));
    follow();
  };
  const describe = ({ is_error: isError, line, message }) => {
    const tone = isError ? "danger" : "warning";
    const row = element("p", { className: `alert alert-${tone}`, textContent: message });
    if (line) {
      gutter.children[line - 1]?.classList.add(tone);
      row.prepend(element("button", { type: "button", textContent: `Line ${line}`, onclick: () => selectLines(area, line) }));
    }
    return row;
  };
  const check = async () => {
    const checked = area.value;
    const { findings, error, detail } = await ask("check", area);
    if (area.value === checked) list.replaceChildren(...(findings ?? [{ message: error ?? detail }]).map(describe));
  };

  let timer;
  area.addEventListener("scroll", follow);
  area.addEventListener("input", () => {
    number();
    clearTimeout(timer);
    timer = setTimeout(check, CHECK_AFTER_MS);
  });
  number();
  if (area.value) check();
  const [, field, first, last] = location.hash.match(/^#(\w+):(\d+)-(\d+)$/) ?? [];
  if (field === area.name) selectLines(area, Number(first), Number(last));
}

document.querySelectorAll("textarea[data-policy]").forEach(enhance);

document.getElementById("policy-builder")?.addEventListener("submit", async (event) => {
  event.preventDefault();
  const area = document.querySelector("textarea[data-policy]:not([data-policy=trust])");
  const output = event.target.querySelector("output");
  if (area.readOnly) return;
  area.readOnly = true; // The answer replaces the text.
  const { text, error, detail } = await ask("build", area, new FormData(event.target, event.submitter));
  area.readOnly = false;
  output.textContent = text ? "Added. The policy is not saved yet." : (error ?? detail);
  output.className = text ? "" : "text-danger-emphasis";
  if (!text) return;
  area.value = text;
  area.dispatchEvent(new Event("input"));
  area.scrollTop = area.scrollHeight;
});
