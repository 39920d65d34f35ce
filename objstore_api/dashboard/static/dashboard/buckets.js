// The pages of a bucket: selecting rows, row menus, copying addresses, and the rows of a tag editor.
import "./thumbnails.js";

function updateSelection({ target }) {
  const boxes = [...document.querySelectorAll("#listing tbody [type=checkbox]")];
  if (target.matches?.("[data-select-all]")) for (const box of boxes) box.checked = target.checked;
  for (const button of document.querySelectorAll("[data-needs-selection]")) {
    button.disabled = !boxes.some((box) => box.checked);
  }
}
for (const name of ["change", "pageshow", "htmx:afterSettle"]) addEventListener(name, updateSelection);

// Enter on a checkbox would press the form's first button, which may be Delete.
addEventListener("keydown", (event) => {
  if (event.key === "Enter" && event.target.matches("#listing input")) event.preventDefault();
});

addEventListener("input", ({ target }) => {
  const last = target.closest(".tag-row:last-child");
  if (!last) return;
  last.after(last.cloneNode(true));
  for (const input of last.nextElementSibling.querySelectorAll("input")) input.value = "";
});

addEventListener("click", ({ target }) => {
  const row = target.closest(".tag-row button")?.parentElement;
  row?.nextElementSibling.querySelector("input").focus();
  row?.remove();
});

// A row's menu opens towards the middle of the window, and follows its button.
function placeMenu(menu) {
  const { top, right, bottom } = menu.previousElementSibling.getBoundingClientRect();
  const { clientWidth, clientHeight } = document.documentElement;
  const opensDown = top < clientHeight / 2;
  menu.style.right = `${clientWidth - right}px`;
  menu.style.top = opensDown ? `${bottom}px` : "";
  menu.style.bottom = opensDown ? "" : `${clientHeight - top}px`;
}
addEventListener("beforetoggle", ({ target }) => target.matches(".row-menu") && placeMenu(target), true);
for (const name of ["scroll", "resize"]) {
  addEventListener(name, () => document.querySelectorAll(".row-menu:popover-open").forEach(placeMenu));
}

addEventListener("click", async ({ target }) => {
  target.closest(".row-menu a")?.parentElement.hidePopover();
  const button = target.closest("[data-copy-text]");
  if (!button) return;
  // The clipboard API exists only on HTTPS and localhost.
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(button.dataset.copyText);
  } else {
    const field = Object.assign(document.createElement("textarea"), { value: button.dataset.copyText });
    button.after(field);
    field.select();
    document.execCommand("copy");
    field.remove();
    button.focus();
  }
  button.classList.add("copied");
  setTimeout(() => button.classList.remove("copied"), 1500);
});

// A browser without a PDF viewer would download the frame's content unasked.
const pdf = document.querySelector("[data-pdf]");
if (pdf && navigator.pdfViewerEnabled) Object.assign(pdf, { src: pdf.dataset.pdf, hidden: false });

document.querySelector("#filters:has(.is-invalid)")?.showModal();
