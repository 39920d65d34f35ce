// Selecting rows of a listing, and the rows of a tag editor.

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

document.querySelector(".tabs [aria-current]").parentElement.scrollLeft =
  document.querySelector(".tabs [aria-current]").offsetLeft - innerWidth / 2;
