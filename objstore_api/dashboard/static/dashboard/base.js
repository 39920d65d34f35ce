// Behaviour that all pages share, attached by attribute:
//   data-confirm="Question?"  on a form or its button: ask before submitting
//   data-open="#dialog", data-close, data-copy="#element", data-toggle-theme  on a button
//   data-download="#element" with data-filename  on a button: save the element's text
"use strict";
{
  // This script blocks rendering so that the first paint has the right theme.
  const root = document.documentElement;
  const preferred = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  root.dataset.bsTheme = localStorage.getItem("theme") ?? preferred;

  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  document.cookie = `time_zone=${zone}; path=/ui/; max-age=31536000; samesite=lax`;

  // On a phone, base.css stacks the cells of a row, each beside its column's heading.
  const labelCells = () => {
    for (const table of document.querySelectorAll("table.table:not(.table-plain)")) {
      const headings = [...(table.tHead?.rows[0].cells ?? [])];
      if (headings.length < 3) continue;
      table.classList.add("stacked");
      for (const cell of table.querySelectorAll("tbody td:not(:first-child, [colspan])")) {
        const heading = headings[cell.cellIndex];
        const label = heading?.querySelector(".visually-hidden") ? "" : heading?.textContent.trim();
        if (label) cell.dataset.label = label;
      }
    }
  };
  for (const name of ["DOMContentLoaded", "htmx:afterSwap"]) document.addEventListener(name, labelCells);

  document.addEventListener("DOMContentLoaded", () => {
    for (const link of document.querySelectorAll(":is(.tabs, .sidebar nav) > [aria-current]")) {
      link.parentElement.scrollLeft = link.offsetLeft + (link.offsetWidth - innerWidth) / 2;
    }
  });

  const download = (button) => {
    const content = new Blob([document.querySelector(button.dataset.download).textContent], { type: "application/octet-stream" });
    const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(content), download: button.dataset.filename });
    link.click();
  };

  const copy = async (button) => {
    const source = document.querySelector(button.dataset.copy);
    if (source.select) source.select();
    else getSelection().selectAllChildren(source);
    // The clipboard API exists only on HTTPS and localhost.
    if (navigator.clipboard) await navigator.clipboard.writeText(source.value ?? source.textContent);
    else document.execCommand("copy");
    button.classList.add("copied");
    setTimeout(() => button.classList.remove("copied"), 1500);
  };

  document.addEventListener("click", ({ target }) => {
    const button = target.closest("button");
    if (!button) return;
    if (button.dataset.open) document.querySelector(button.dataset.open).showModal();
    if ("close" in button.dataset) button.closest("dialog").close();
    if (button.dataset.copy) copy(button);
    if (button.dataset.download) download(button);
    if ("toggleTheme" in button.dataset) {
      root.dataset.bsTheme = root.dataset.bsTheme === "dark" ? "light" : "dark";
      localStorage.setItem("theme", root.dataset.bsTheme);
      document.dispatchEvent(new Event("themechange"));
    }
  });

  // Saving one card loads the page again, which would discard what was typed into another.
  document.addEventListener("input", ({ target }) => target.closest("[data-card]")?.setAttribute("data-edited", ""));
  const unsavedQuestion = (form) => {
    const other = [...document.querySelectorAll("[data-edited]")].find((card) => card !== form);
    return other && form.method === "post" && `Your changes under "${other.ariaLabel}" are not saved, and will be lost. Continue?`;
  };

  let confirmed = false;
  document.addEventListener("submit", (event) => {
    const { target: form, submitter } = event;
    const question = submitter?.dataset.confirm ?? form.dataset.confirm ?? unsavedQuestion(form);
    if (!question || confirmed) return;
    event.preventDefault();
    event.stopPropagation();
    const dialog = document.getElementById("confirm");
    dialog.querySelector("p").textContent = question;
    dialog.returnValue = "";
    dialog.onclose = () => {
      confirmed = dialog.returnValue === "yes";
      if (confirmed) form.requestSubmit(submitter);
      confirmed = false;
    };
    dialog.showModal();
  }, true);

  // A refresh must not replace the form that is waiting for confirmation.
  document.addEventListener("htmx:beforeSwap", (event) => {
    if (document.getElementById("confirm")?.open) event.preventDefault();
  });

  const clearError = () => document.getElementById("request-error")?.remove();
  document.addEventListener("htmx:afterSwap", clearError);
  const showError = (textContent) => {
    const alert = document.createElement("div");
    Object.assign(alert, { className: "alert alert-danger", textContent });
    alert.classList.add("sticky-top");
    alert.role = "alert";
    alert.id = "request-error";
    clearError();
    document.getElementById("messages").after(alert);
  };
  document.addEventListener("htmx:sendError", () => showError("The console did not answer."));
  document.addEventListener("htmx:responseError", ({ detail: { xhr } }) => {
    const isProblem = xhr.getResponseHeader("Content-Type") === "application/problem+json";
    showError(isProblem ? JSON.parse(xhr.responseText).detail : `The request failed (${xhr.status}).`);
  });
}
