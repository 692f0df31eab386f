"use strict";
// The forms of the chapters. One worker runs them; a spare one stands by for when Stop ends the first.

const about = document.querySelector("#python");
const forms = [...document.querySelectorAll("form[data-chapter]")];
const code = document.querySelector("#code");
const start = document.querySelector("#start");
const program = document.querySelector("#worker");
// Pyodide needs a module worker, which Chromium does not start from a blob in a page opened from disk.
const script = `data:text/javascript,${encodeURIComponent(program.textContent)}`;
const files = Promise.all(program.dataset.files.split(" ").map(read)).then(Object.fromEntries);
files.catch((error) => fail(error.message));
const calm = matchMedia("(prefers-reduced-motion: reduce)");
const drafts = {}; // what the reader made of each beginning, until the page is closed
let begun = start.value;
let tries = 0;
let running = null; // the form whose question the worker answers
let worker = load();
let spare = null;

// A file of Python's, which is beside the page or, compressed, inside it.
async function read(name) {
  const inside = document.querySelector(`[data-file="${name}"]`);
  const found = await fetch(inside ? `data:;base64,${inside.textContent}` : name);
  if (!found.ok) throw new Error(`${name}: ${found.status}`);
  if (!inside) return [name, await found.arrayBuffer()];
  return [name, await new Response(found.body.pipeThrough(new DecompressionStream("gzip"))).arrayBuffer()];
}

function load() {
  const made = new Worker(script, { type: "module" });
  made.ready = false;
  made.question = null; // asked before Python had loaded
  made.onmessage = ({ data }) => {
    if (data) return show(JSON.parse(data));
    made.ready = true;
    if (made.question) made.postMessage(made.question);
    if (made === worker) welcome();
  };
  made.onerror = (event) => {
    event.preventDefault();
    fail(event.message);
  };
  files.then((found) => made.postMessage(found), () => {});
  return made;
}

function fail(reason) {
  const remedy = location.protocol === "file:" ? "Open this page through a web server." : "Reload the page to try again.";
  about.textContent = `Python could not be loaded (${reason}), so only the recorded runs are available. ${remedy}`;
  for (const form of forms) form.querySelector("[type=submit]").disabled = true;
  if (running) say(running, "Python could not be loaded, so nothing ran.", true);
}

function welcome() {
  about.textContent = "Python is ready: press Run in any chapter.";
  if (!running) spare ??= load(); // not while the first question needs the processor
}

function allow() {
  for (const form of forms) {
    // A disabled button would lose the focus, and with it the place of who uses the keyboard.
    form.querySelector("[type=submit]").setAttribute("aria-disabled", running !== null);
    form.querySelector(".stop").disabled = running !== form;
  }
}

function say(form, text, wrong = false) {
  const said = form.querySelector(".said");
  said.textContent = text;
  said.classList.toggle("wrong", wrong);
}

function values(form) {
  const found = {};
  for (const each of form.querySelectorAll("[data-choices]")) found[each.name] = chosen(each);
  for (const each of form.querySelectorAll("[type=checkbox]")) found[each.name] = Number(each.checked);
  return found;
}

function chosen(slider) {
  return Number(slider.dataset.choices.split(" ")[slider.value]);
}

function tell(slider) {
  const value = chosen(slider);
  slider.nextElementSibling.textContent = value.toLocaleString("en");
  slider.setAttribute("aria-valuetext", value);
}

function ask(form) {
  if (running) return;
  running = form;
  const question = { chapter: form.dataset.chapter, values: values(form) };
  if (form.contains(code)) {
    Object.assign(question, { code: code.value, folder: `/tries/${++tries}` });
  }
  allow();
  say(form, worker.ready ? "Running …" : "Python is still loading. The run will start when it is ready.");
  if (worker.ready) worker.postMessage(JSON.stringify(question));
  else worker.question = JSON.stringify(question);
}

function show({ html, value, error, wrong, line }) {
  const form = running;
  running = null;
  allow();
  spare ??= load();
  if (line && form.contains(code)) mark(line);
  const section = form.closest("section");
  const answer = section.querySelector(".chapter-result");
  if (error) {
    say(form, error, true);
    answer.innerHTML = "<p>Nothing ran. The message below the Run button says why.</p>"; // the last answer was to another question
    return;
  }
  answer.innerHTML = html; // made by the page's own template, which escapes every text
  answer.querySelectorAll(".epidemic").forEach(revive);
  race(answer);
  play(answer);
  section.querySelector(".out").open = true;
  if (wrong) say(form, `To mend: ${wrong}`, true);
  else say(form, compared(form, value));
}

function compared(form, value) {
  const guess = form.elements.guess?.value;
  if (!guess) return "Done.";
  const found = value === null ? "it never happened" : `it was ${Number(value.toPrecision(3)).toLocaleString("en")}`;
  return `You guessed ${Number(guess).toLocaleString("en")}; ${found}.`;
}

// Two epidemics beside each other play on one clock.
function race(answer) {
  const controls = answer.querySelector(".both");
  const drawings = [...answer.querySelectorAll(".epidemic")].map(stage).filter(Boolean);
  answer.classList.toggle("racing", drawings.length > 1);
  if (drawings.length < 2) return;
  const last = Math.max(...drawings.map((each) => each.last));
  const slider = controls.querySelector("input");
  slider.max = last;
  slider.value = last;
  player(controls, last, (now) => drawings.map((each) => each.show(now)).join(", "));
}

// The press on Play that readers save themselves, unless they want no motion.
function play(part) {
  if (calm.matches) return;
  part.querySelector(part.matches(".racing") ? ".both button" : ".epidemic button")?.click();
}

// Selects a line of the code, and scrolls to it.
function mark(line) {
  const lines = code.value.split("\n");
  const first = lines.slice(0, line - 1).join("\n").length + (line > 1);
  code.focus();
  code.setSelectionRange(first, first + (lines[line - 1] ?? "").length);
  code.scrollTop = (code.scrollHeight / lines.length) * Math.max(0, line - 5);
}

function stop() {
  const form = running;
  running = null;
  if (worker.ready) {
    worker.terminate();
    worker = spare ?? load();
    spare = null;
    if (worker.ready) welcome();
    else about.textContent = "Loading Python again …";
  } else {
    worker.question = null;
  }
  say(form, "Stopped.");
  form.querySelector("[type=submit]").focus();
  allow();
}

// Shows what the reader begins with, and what there is to do.
function begin() {
  for (const each of document.querySelectorAll("[data-about]")) each.hidden = each.dataset.about !== start.value;
  begun = start.value;
}

// A new line is indented like the one before it, and further after a colon.
function indent(event) {
  if (event.key !== "Enter" || event.isComposing) return;
  event.preventDefault();
  if (event.ctrlKey || event.metaKey) {
    code.form.requestSubmit();
    return;
  }
  const line = code.value.slice(0, code.selectionStart).split("\n").pop();
  const further = line.trimEnd().endsWith(":") ? "    " : "";
  document.execCommand("insertText", false, `\n${/^ */.exec(line)[0]}${further}`); // can be undone
}

// A link carries the code and the settings behind its #, which no server sees.
function shared() {
  const form = code.form;
  const text = new TextEncoder().encode(JSON.stringify({ code: code.value, values: values(form), start: start.value }));
  return `#own=${btoa(String.fromCharCode(...text)).replaceAll("+", "-").replaceAll("/", "_")}`;
}

function open(hash) {
  if (!hash.startsWith("#own=")) return;
  try {
    const packed = atob(hash.slice(5).replaceAll("-", "+").replaceAll("_", "/"));
    const found = JSON.parse(new TextDecoder().decode(Uint8Array.from(packed, (c) => c.charCodeAt(0))));
    if ([...start.options].some((each) => each.value === found.start)) start.value = found.start;
    begin();
    code.value = String(found.code);
    for (const slider of code.form.querySelectorAll("[data-choices]")) {
      const place = slider.dataset.choices.split(" ").indexOf(String(found.values?.[slider.name]));
      if (place >= 0) slider.value = place;
      tell(slider);
    }
  } catch {
    say(code.form, "The link is incomplete; ask the sender for the full link.", true);
  }
}

for (const form of forms) {
  form.addEventListener("submit", (event) => { event.preventDefault(); ask(form); });
  form.querySelector(".stop").addEventListener("click", stop);
}
const sliders = document.querySelectorAll("[data-choices]");
sliders.forEach((each) => each.addEventListener("input", () => tell(each)));
addEventListener("pageshow", () => { // some browsers restore the forms of a page that is loaded again
  sliders.forEach(tell);
  begin();
});
start.addEventListener("change", () => {
  drafts[begun] = code.value;
  begin();
  code.value = drafts[begun] ?? document.querySelector(`[data-start="${begun}"]`).textContent;
  say(code.form, "");
});
code.addEventListener("keydown", indent);
document.querySelector("#link").addEventListener("click", async ({ target }) => {
  history.replaceState(null, "", shared());
  try {
    await navigator.clipboard.writeText(location.href);
    target.textContent = "Copied";
  } catch { // without permission, the link is in the address bar
    target.textContent = "The link is in the address bar";
  }
});
document.querySelector("#save").addEventListener("click", ({ currentTarget }) => {
  URL.revokeObjectURL(currentTarget.href);
  currentTarget.href = URL.createObjectURL(new Blob([code.value], { type: "text/x-python" }));
});

function follow() {
  open(location.hash);
  if (location.hash.startsWith("#own=")) document.querySelector("#own").scrollIntoView();
}

addEventListener("hashchange", follow);
addEventListener("pagehide", () => sessionStorage.setItem("own", shared()));
document.querySelectorAll(".chapter-result").forEach(race);
begin();
allow();
if (performance.getEntriesByType("navigation")[0].type === "reload") open(sessionStorage.getItem("own") ?? "");
else follow();
play(document.querySelector(".first"));
