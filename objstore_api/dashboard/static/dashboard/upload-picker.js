// Picking and dropping files on a folder's page.

async function addDropped(item, add) {
  try {
    if (item.isFile) return add(await new Promise(item.file.bind(item)), item.fullPath.slice(1));
    const reader = item.createReader();
    // Each call returns only some of a directory's entries.
    for (let children; (children = await new Promise(reader.readEntries.bind(reader))).length;) {
      for (const child of children) await addDropped(child, add);
    }
  } catch (error) {
    const textContent = `${item.fullPath} could not be read and was left out: ${error.message}`;
    document.getElementById("messages").append(Object.assign(document.createElement("div"), { className: "alert alert-danger", textContent }));
  }
}

/** Call `add(file, path)` for each file that the user picks or drops. The path may be omitted. */
export function watchFiles(add) {
  for (const button of document.querySelectorAll("[data-pick]")) {
    const input = document.querySelector(button.dataset.pick);
    button.onclick = () => input.click();
    input.onchange = () => {
      for (const file of input.files) add(file);
      input.value = "";
    };
  }
  for (const name of ["dragover", "dragleave", "drop"]) {
    addEventListener(name, (event) => {
      if (!event.dataTransfer.types.includes("Files")) return;
      event.preventDefault();
      document.body.classList.toggle("dropping", name === "dragover");
      if (name !== "drop") return;
      for (const item of event.dataTransfer.items) {
        const dropped = item.webkitGetAsEntry();
        if (dropped) addDropped(dropped, add);
        else if (item.kind === "file") add(item.getAsFile());
      }
    });
  }
}
