// The list of runs: shows those with the wanted words, and asks now and then what is new.
const NEWS_MS = 3000;
const rows = [...document.querySelectorAll(".runs li")];
const boxes = rows.map((row) => row.querySelector("input"));
const ticked = [];

const filter = document.querySelector("#filter");
function applyFilter() {
  const words = filter.value.toLowerCase().split(/\s+/);
  for (const row of rows) {
    const text = row.textContent.toLowerCase();
    row.hidden = !words.every((word) => text.includes(word));
  }
  document.querySelector("#no-match").hidden = !rows.length || rows.some((row) => !row.hidden);
}
filter.addEventListener("input", () => {
  applyFilter();
  history.replaceState(filter.value, ""); // for the Back button, which loads the list again
});
filter.value = history.state ?? "";
applyFilter();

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
    // Writing the same text again would clear the selection of a user who is copying the command.
    const remedy = box.parentNode.querySelector(".remedy");
    const text = found.remedies[box.value] ?? "";
    if (remedy.textContent !== text) remedy.textContent = text;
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
