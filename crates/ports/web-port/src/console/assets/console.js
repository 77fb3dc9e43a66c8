// Keeps a live page fresh while somebody looks at it, closes folded forms, and sends the steps of a search, or of a
// change of many entries. Every page works without it.

const REFRESH_PAUSE_MS = 1000;
const REFRESH_TIMEOUT_MS = 8000;

/** Between two steps of a change or a search. It lets the progress be seen, and stopped. */
const STEP_PAUSE_MS = 100;

/** Whether a mouse button or a finger is down. Replacing its target would lose the click. */
let isPressed = false;

/**
 * Whether somebody has begun to fill in a form in this part of the page.
 * @param {Element} part
 * @returns {boolean}
 */
function isBeingFilledIn(part) {
  return part.querySelector("details[open], input:not([type=checkbox]):focus, td input:checked") !== null;
}

/**
 * Whether replacing this part of the page would take something from its reader.
 * @param {Element} part
 * @returns {boolean}
 */
function isInUse(part) {
  const selection = getSelection();
  const isSelected = selection !== null && !selection.isCollapsed && selection.containsNode(part, true);
  return isSelected || isBeingFilledIn(part);
}

/**
 * Replaces a part of the page, unless it is the same or in use. The keyboard's focus stays on its link or checkbox. It can't
 * stay on a button, since the buttons of all rows are alike.
 * @param {Element} part
 * @param {Element} fresh
 * @returns {Element} the one of the two that is in the page afterwards
 */
function update(part, fresh) {
  const focused = part.querySelector(":focus-visible");
  const twin = [...fresh.querySelectorAll("a, input")].find((element) => element.isEqualNode(focused));
  if (isInUse(part) || part.isEqualNode(fresh) || (focused && !twin)) {
    return part;
  }
  part.replaceWith(fresh);
  if (twin instanceof HTMLElement) {
    twin.focus({ preventScroll: true });
  }
  return fresh;
}

/**
 * Gives `main` the parts of a newer one. They are paired by their ids; a problem or a failure adds and removes some.
 * @param {Element} main
 * @param {Element} freshMain
 * @returns {void}
 */
function adopt(main, freshMain) {
  const unpaired = new Map([...main.children].map((part) => [part.id, part]));
  /** @type {Element | undefined} */
  let previous;
  for (const fresh of [...freshMain.children]) {
    const part = unpaired.get(fresh.id);
    unpaired.delete(fresh.id);
    if (part) {
      previous = update(part, fresh);
    } else {
      main.insertBefore(fresh, previous ? previous.nextSibling : main.firstChild);
      previous = fresh;
    }
  }
  for (const part of unpaired.values()) {
    if (!isBeingFilledIn(part)) {
      part.remove();
    }
  }
}

/**
 * Fetches the page again and shows it.
 * @param {Element} main
 * @returns {Promise<void>}
 */
async function refresh(main) {
  const response = await fetch(location.href, { signal: AbortSignal.timeout(REFRESH_TIMEOUT_MS) });
  // Scripts in a parsed document never run, and the node has escaped all that users wrote.
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const freshMain = page.querySelector("main#main");
  if (!freshMain) {
    throw new Error("a proxy has answered in place of the node");
  }
  if (isPressed) {
    return;
  }
  // A failure has passed, or the login has ended.
  if (!freshMain.hasAttribute("data-live")) {
    location.reload();
    return;
  }
  const who = document.getElementById("who");
  const freshWho = page.getElementById("who");
  if (who && freshWho) {
    update(who, freshWho);
  }
  document.title = page.title;
  adopt(main, freshMain);
}

/**
 * @param {Element} main
 * @returns {Promise<void>}
 */
async function keepFresh(main) {
  while (true) {
    await new Promise((resume) => setTimeout(resume, REFRESH_PAUSE_MS));
    try {
      if (!document.hidden) {
        await refresh(main);
      }
    } catch {
      document.getElementById("stale")?.removeAttribute("hidden");
    }
  }
}

/** @returns {HTMLDetailsElement | null} */
function openForm() {
  return document.querySelector("details[open]");
}

for (const kind of ["pointerdown", "pointerup", "pointercancel"]) {
  addEventListener(kind, () => {
    isPressed = kind === "pointerdown";
  });
}

addEventListener("click", ({ target }) => {
  if (!(target instanceof Element)) {
    return;
  }
  if (target.matches("[data-back]")) {
    history.back();
  }
  if (!target.closest("details")) {
    openForm()?.removeAttribute("open");
  }
});

addEventListener("keydown", ({ key }) => {
  const form = openForm();
  if (key === "Escape" && form) {
    form.open = false;
    form.querySelector("summary")?.focus();
  }
});

const address = document.querySelector("main")?.dataset.address;
if (address) {
  history.replaceState(null, "", address);
}

const live = document.querySelector("main[data-live]");
if (live) {
  keepFresh(live);
}

const step = document.getElementById("step");
if (step instanceof HTMLFormElement) {
  const timer = setTimeout(() => step.requestSubmit(), STEP_PAUSE_MS);
  step.addEventListener("pointerdown", () => clearTimeout(timer));
}

const searchStep = document.getElementById("search-step");
if (searchStep instanceof HTMLAnchorElement) {
  const timer = setTimeout(() => location.replace(searchStep.href), STEP_PAUSE_MS);
  const stopSearch = () => {
    clearTimeout(timer);
    // The next step may be loading already.
    window.stop();
  };
  addEventListener("pointerdown", stopSearch, { once: true });
  addEventListener("keydown", stopSearch, { once: true });
}
