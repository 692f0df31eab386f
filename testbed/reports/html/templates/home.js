// The list of runs: shows those with the wanted words, and asks now and then what is new.
const NEWS_MS = 3000;
const rows = [...document.querySelectorAll(".runs li")];
const boxes = rows.map((row) => row.querySelector("input"));
const ticked = [];

document.querySelector("#filter").addEventListener("input", (event) => {
  const words = event.target.value.toLowerCase().split(/\s+/);
  for (const row of rows) {
    const text = row.textContent.toLowerCase();
    row.hidden = !words.every((word) => text.includes(word));
  }
});

document.querySelector(".runs").addEventListener("change", ({ target }) => {
  if (target.checked) ticked.push(target);
  else ticked.splice(ticked.indexOf(target), 1);
  if (ticked.length > 2) ticked.shift().checked = false; // the third tick replaces the first
  document.querySelector(".bar button").disabled = ticked.length !== 2;
});

async function news() {
  const found = await (await fetch(`/news${location.search}`)).json();
  document.querySelector("#newer").hidden = found.runs === rows.length;
  for (const box of boxes) {
    const said = found.headlines[box.value] || found.changing[box.value];
    if (said) box.parentNode.querySelector("b").textContent = said;
  }
  document.querySelector("#under-way").replaceChildren(...found.under_way.map((run) => {
    const item = document.createElement("li");
    const bar = document.createElement("progress");
    bar.max = run.cells;
    bar.value = run.done;
    item.append(`${run.name}: ${run.done} of ${run.cells} ${run.of ?? "parts"} are complete`, bar);
    return item;
  }));
}

async function ask() {
  if (!document.hidden) await news().catch(() => {}); // the server has ended, or comes back
  setTimeout(ask, NEWS_MS);
}
ask();
