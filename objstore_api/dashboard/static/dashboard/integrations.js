// In the import's form, choosing a bucket or a file also selects the option that uses it.
"use strict";
document.addEventListener("input", ({ target }) => {
  const form = target.closest("form.import-scope");
  if (!form) return;
  if (["buckets", "typed"].includes(target.name)) form.elements.scope.value = "some";
  if (target.name === "identities_file") form.elements.identities.value = "file";
  if (target.name === "identities" && target.value !== "file") form.elements.identities_file.value = "";
});

// A test's result describes the input as it was, so it goes when the input changes.
document.addEventListener("input", ({ target }) => {
  target.form?.querySelector("#result .alert-success")?.remove();
});
