"use strict";
// Plays the epidemics of the page. Each host's circle has the time at which it had the multicast.

const SHORTEST_S = 5; // a play takes at least so long, however short the epidemic was
const LONGEST_S = 12;
const ROUND_S = 1.1; // a round takes so long in between
const CALL = 0.4; // rounds for which the way of a first copy is drawn, but never
const SHARE = 0.08; // more than this share of the epidemic
const STEPS = 20; // an arrow key moves by this part of the epidemic

// A drawing that can show each moment of its epidemic; null if all hosts had the multicast at once.
function stage(figure) {
  const last = Number(figure.dataset.last);
  if (!last) return null;
  const crossed = figure.dataset.core.split(" ").map(Number);
  const circles = [...figure.querySelectorAll(".hosts circle")];
  const order = circles.filter((host) => host.dataset.t).sort((a, b) => a.dataset.t - b.dataset.t);
  const times = order.map((host) => Number(host.dataset.t));
  const [calls, mark, state] = [".calls", ".now", ".state"].map((name) => figure.querySelector(name));
  const summary = state.textContent;
  const loads = [...figure.querySelectorAll("[data-sent]")]
    .map((text) => [text, text.dataset.sent.split(" ").map(Number)]);
  const partitions = [...figure.querySelectorAll("[data-periods]")]
    .map((mark) => [mark, mark.dataset.periods.split(" ").map((each) => each.split(",").map(Number))]);
  const label = "lossy" in figure.dataset ? (sent) => `${sent.toLocaleString("en")} sent` : counted;
  const call = Math.min(CALL, SHARE * last);
  let have = order.length;

  function place(host) {
    return `${host.getAttribute("cx")} ${host.getAttribute("cy")}`;
  }

  function show(now) {
    while (have < order.length && times[have] <= now) order[have++].classList.remove("wait");
    while (have > 0 && times[have - 1] > now) order[--have].classList.add("wait");
    const ended = now >= last;
    let ways = "";
    for (let n = have - 1; n >= 0 && times[n] > now - call && !ended; n--) {
      const sender = circles[order[n].dataset.from];
      if (sender) ways += `M${place(sender)}L${place(order[n])}`;
    }
    calls.setAttribute("d", ways);
    mark.setAttribute("transform", `translate(${(mark.dataset.right * Math.min(now, last)) / last})`);
    const step = Math.floor((Math.min(now, last) / last) * (crossed.length - 1));
    const packets = crossed[step];
    loads.forEach(([text, sent]) => { text.textContent = label(sent[step]); });
    for (const [frames, periods] of partitions) {
      const isShown = ended || periods.some(([begin, end]) => begin <= now && now < end);
      frames.setAttribute("visibility", isShown ? "visible" : "hidden");
    }
    const hosts = `${have.toLocaleString("en")} of ${Number(figure.dataset.hosts).toLocaleString("en")} hosts`;
    const load = `${counted(packets)} ${packets === 1 ? "was" : "were"} sent ${figure.dataset.way}`;
    const text = `After ${rounds(now, last)} ${hosts} have the multicast${figure.dataset.way && `; ${load}`}.`;
    state.textContent = ended ? summary : text;
    return hosts;
  }
  return { last, show };
}

function counted(packets) {
  return `${packets.toLocaleString("en")} packet${packets === 1 ? "" : "s"}`;
}

function rounds(now, last) {
  return `${now.toFixed(last < 2 ? 2 : 1)} rounds`;
}

// Moves through the time of one drawing or of several. `show` returns what is to be read out. The
// answer can end the play, start and stop it, and move by some steps.
function player(controls, last, show) {
  const [button, slider] = controls.querySelectorAll("button, input[type=range]");
  const speed = last / Math.min(Math.max(last * ROUND_S, SHORTEST_S), LONGEST_S); // rounds a second
  const calm = matchMedia("(prefers-reduced-motion: reduce)");
  let timer = 0;

  function move(now) {
    const said = show(now);
    slider.value = now;
    slider.setAttribute("aria-valuetext", `${rounds(now, last)}: ${said}`);
  }

  function stop() {
    cancelAnimationFrame(timer);
    timer = 0;
    button.textContent = "Play";
  }

  function play() {
    const from = Number(slider.value) >= last ? 0 : Number(slider.value);
    const began = performance.now();
    button.textContent = "Pause";
    const step = () => {
      const now = from + ((performance.now() - began) / 1000) * speed;
      move(Math.min(calm.matches ? Math.floor(now) : now, last));
      if (now < last) timer = requestAnimationFrame(step);
      else stop();
    };
    move(from);
    timer = requestAnimationFrame(step);
  }

  button.addEventListener("click", () => (timer ? stop() : play()));
  slider.addEventListener("input", () => { stop(); move(Number(slider.value)); });
  const end = () => { stop(); move(last); };
  const by = (steps) => {
    stop();
    move(Math.min(Math.max(Number(slider.value) + (steps * last) / STEPS, 0), last));
  };
  addEventListener("beforeprint", end);
  controls.hidden = false;
  return { end, toggle: () => (timer ? stop() : play()), by };
}

const players = new Map(); // by the element that has the controls
const stages = [];
function revive(figure) {
  const drawing = stage(figure);
  if (!drawing) return;
  stages.push(drawing);
  players.set(figure, player(figure.querySelector(".controls"), drawing.last, drawing.show));
}
document.querySelectorAll(".epidemic").forEach(revive);

// All epidemics beside each other, on one clock.
const shown = [...document.querySelectorAll("details.show")];
const opening = shown.filter((each) => each.open);
const together = document.querySelector(".together");
if (together && stages.length > 1) {
  const all = together.querySelector(".controls");
  const side = together.querySelector("input[type=checkbox]");
  const last = Math.max(...stages.map((each) => each.last));
  const slider = all.querySelector("input[type=range]");
  slider.max = last;
  slider.value = last;
  players.set(together, player(all, last, (now) => {
    stages.forEach((each) => each.show(now));
    return "all epidemics";
  }));
  all.hidden = true;
  together.hidden = false;
  side.addEventListener("change", () => {
    players.forEach((each) => each.end());
    document.body.classList.toggle("beside", side.checked);
    shown.forEach((each) => { each.open = side.checked || opening.includes(each); });
    all.hidden = !side.checked;
  });
}

// The presenter's view fills the screen. Arrow keys move through time and between epidemics, which
// a remote control for slides does with the keys of pages.
const presents = document.querySelector("button.present");
function present(on) {
  document.body.classList.toggle("presenting", on);
  if (on && !document.body.classList.contains("beside")) turn(0); // there is room for one only
  if (on) document.documentElement.requestFullscreen?.().catch(() => {});
  else if (document.fullscreenElement) document.exitFullscreen();
}
function turn(steps) {
  const place = shown.findIndex((each) => each.open);
  const next = shown[Math.min(Math.max(place + steps, 0), shown.length - 1)];
  shown.forEach((each) => { each.open = each === next; });
}
const KEYS = {
  ArrowLeft: (now) => now?.by(-1), ArrowRight: (now) => now?.by(1), " ": (now) => now?.toggle(),
  ArrowUp: () => turn(-1), ArrowDown: () => turn(1), PageUp: () => turn(-1), PageDown: () => turn(1),
  Escape: () => present(false),
};
if (presents && players.size) {
  presents.hidden = false;
  presents.addEventListener("click", () => { presents.blur(); present(true); });
  addEventListener("fullscreenchange", () => { if (!document.fullscreenElement) present(false); });
  addEventListener("keydown", (event) => {
    if (!document.body.classList.contains("presenting") || !KEYS[event.key]) return;
    const beside = document.body.classList.contains("beside");
    if (beside && /Page|Up|Down/.test(event.key)) return;
    event.preventDefault();
    KEYS[event.key](players.get(beside ? together : shown.find((each) => each.open)?.querySelector(".epidemic")));
  });
  if (location.hash === "#present") present(true);
}

// Not every browser opens a folded section when a link points into it.
function unfold() {
  const target = document.getElementById(location.hash.slice(1));
  const folded = target?.closest("details.folded:not([open])");
  if (!folded) return;
  folded.open = true;
  target.scrollIntoView();
}
addEventListener("hashchange", unfold);
unfold();

// A click shows a plot in its full size. Another click, or Escape, returns to the page.
for (const plot of document.querySelectorAll(":is(main, section) > .plot")) {
  plot.addEventListener("click", (event) => {
    event.preventDefault();
    plot.classList.toggle("enlarged");
  });
}
addEventListener("keydown", ({ key }) => {
  if (key === "Escape") document.querySelector(".enlarged")?.classList.remove("enlarged");
});

// On paper everything is open, except how each claim was judged, which would fill a page for each.
let opened = [];
addEventListener("beforeprint", () => {
  opened = [...document.querySelectorAll("details:not([open], .claim details)")];
  opened.forEach((each) => { each.open = true; });
});
addEventListener("afterprint", () => opened.forEach((each) => { each.open = false; }));
