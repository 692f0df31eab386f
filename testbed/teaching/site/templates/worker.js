addEventListener("unhandledrejection", ({ reason }) => { throw reason; }); // the page hears of it
// Python in a worker, so that the page stays alive while a protocol runs. The first message has the
// files that Python needs, by name; the others are questions.
onmessage = async ({ data: files }) => {
  self.fetch = async (wanted) => {
    const name = String(wanted.url ?? wanted).split("/").pop();
    const type = name.endsWith(".wasm") ? "application/wasm" : "application/octet-stream";
    return new Response(files[name], { headers: { "Content-Type": type } });
  };
  const load = (name) => import(URL.createObjectURL(new Blob([files[name]], { type: "text/javascript" })));
  const { loadPyodide } = await load("pyodide.mjs");
  const python = await loadPyodide({
    indexURL: "https://files.invalid/", // only `fetch` sees this address
    createPyodideModule: (await load("pyodide.asm.mjs")).default,
  });
  python.unpackArchive(files["project.zip"], "zip", { extractDir: "/project" });
  const answer = python.runPython(`
import signal, sys
signal.setitimer = lambda *_: None  # a browser has no timers for code that never returns, but Stop
sys.path.insert(0, "/project")
from testbed.teaching.site import run_button
run_button.answer
`);
  onmessage = ({ data }) => {
    let said;
    try {
      said = answer(data);
    } catch (error) { // not an error of the reader's protocol, which has an answer of its own
      said = JSON.stringify({ error: String(error.message).trim().split("\n").pop() });
    }
    postMessage(said);
  };
  postMessage("");
};
