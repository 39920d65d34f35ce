// Loads the thumbnails of the rows that scroll into view, one at a time to spare the console.

const ATTEMPTS = 5;
const visible = new Set();
let isLoading = false;

async function load(holder) {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const response = await fetch(holder.dataset.thumbnail, { redirect: "manual" });
    if (response.status === 200) {
      // The pages' Content-Security-Policy allows data: images, but not blob: ones.
      const reader = new FileReader();
      reader.onload = () => holder.replaceChildren(Object.assign(new Image(), { src: reader.result, alt: "" }));
      reader.readAsDataURL(await response.blob());
    }
    if (!response.headers.has("Retry-After")) return;
    await new Promise((resolve) => setTimeout(resolve, response.headers.get("Retry-After") * 1000));
  }
}

const observer = new IntersectionObserver(async (changes) => {
  for (const { target, isIntersecting } of changes) visible[isIntersecting ? "add" : "delete"](target);
  if (isLoading) return;
  isLoading = true;
  for (const holder of visible) {
    visible.delete(holder);
    observer.unobserve(holder);
    await load(holder).catch(console.warn);
  }
  isLoading = false;
});

function observe() {
  for (const holder of document.querySelectorAll("[data-thumbnail]:not(:has(img))")) observer.observe(holder);
}
addEventListener("htmx:afterSettle", observe);
observe();
