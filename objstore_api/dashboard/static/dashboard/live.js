// Holds back the refresh of #live while the tab is hidden or the user is working inside it.
"use strict";
{
  // A refresh would detach a form that was just confirmed, or use up the next page's message.
  let heldUntil = 0;
  addEventListener("submit", () => (heldUntil = performance.now() + 10_000), true);

  for (const name of ["htmx:beforeRequest", "htmx:beforeSwap"]) {
    document.addEventListener(name, (event) => {
      const live = document.getElementById("live");
      if (!live || event.detail.target !== live) return;
      const selection = getSelection();
      const isSelected = !selection.isCollapsed && live.contains(selection.anchorNode);
      const isInUse = isSelected || live.querySelector(":focus-visible, :active");
      const isPaused = document.getElementById("pause-live")?.checked;
      if (document.hidden || isPaused || isInUse || performance.now() < heldUntil) event.preventDefault();
    });
  }
}
