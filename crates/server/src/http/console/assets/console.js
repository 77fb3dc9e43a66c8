// Keeps a live page fresh while somebody looks at it, and sends the steps of a change of many entries.
// Every page works without it.

const PAUSE_MS = 1000;
const TIMEOUT_MS = 8000;

/** Whether a mouse button or a finger is down. Replacing its target would lose the click. */
let isPressed = false;

/**
 * Whether replacing a part of the page would take something from its reader.
 * @param {Element} part
 * @returns {boolean}
 */
function isInUse(part) {
  const selection = getSelection();
  return (
    part.matches(".search") ||
    part.querySelector(":focus-visible, details[open], td input:checked") !== null ||
    (selection !== null && !selection.isCollapsed && selection.containsNode(part, true))
  );
}

/**
 * Replaces the parts of the page that differ from those of a newer one.
 * @param {Document} fresh
 * @returns {void}
 */
function adopt(fresh) {
  /** @type {(page: Document) => Element[]} */
  const partsOf = (page) => [...page.querySelectorAll("#who, main > *")];
  const old = partsOf(document);
  const next = partsOf(fresh);
  const main = document.querySelector("main");
  if (old.map((part) => part.id).join() !== next.map((part) => part.id).join()) {
    // Such as a failure in place of the page. What somebody has begun to fill in stays.
    if (main && !main.querySelector("details[open], input:focus")) {
      main.replaceChildren(...fresh.querySelectorAll("main > *"));
    }
    return;
  }
  old.forEach((part, at) => {
    if (!isInUse(part) && !part.isEqualNode(next[at])) {
      part.replaceWith(next[at]);
    }
  });
}

/** @returns {Promise<void>} */
async function refresh() {
  try {
    if (!document.hidden) {
      const response = await fetch(location.href, { signal: AbortSignal.timeout(TIMEOUT_MS) });
      // Scripts in a parsed document never run, and the node has escaped all that users wrote.
      const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
      if (!fresh.querySelector("main")) {
        throw new Error("a proxy has answered in place of the node");
      }
      if (!isPressed) {
        adopt(fresh);
      }
    }
  } catch {
    document.getElementById("stale")?.removeAttribute("hidden");
  }
  setTimeout(refresh, PAUSE_MS);
}

for (const kind of ["pointerdown", "pointerup", "pointercancel"]) {
  addEventListener(kind, () => {
    isPressed = kind === "pointerdown";
  });
}
addEventListener("click", ({ target }) => {
  if (target instanceof Element && target.matches("[data-back]")) {
    history.back();
  }
});
if (document.querySelector("main[data-live]")) {
  setTimeout(refresh, PAUSE_MS);
}
const step = document.getElementById("step");
if (step instanceof HTMLFormElement) {
  // The pause lets the progress be seen, and stopped.
  const timer = setTimeout(() => step.requestSubmit(), 100);
  step.addEventListener("pointerdown", () => clearTimeout(timer));
}
