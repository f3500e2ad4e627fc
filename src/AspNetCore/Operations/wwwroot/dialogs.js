import { h } from "./dom.js";
import { button } from "./widgets.js";

/** Opens a modal dialog. The browser keeps the focus inside it, closes it with Escape, and then restores the focus. */
export function openDialog(kind, title, ...content) {
  const dialog = h(`dialog.${kind}`, { "aria-label": title, onclose: () => dialog.remove() }, h("h2", title), content);
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** Closes the dialogs of the current view. Signing in belongs to no view. */
export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog:not(.sign-in)")) {
    dialog.close();
  }
}

/** Asks for confirmation. The safe answer has the focus. */
export async function confirmed(question, consequence, verb, tone = "danger") {
  const choice = await choose(question, h("p", consequence), [{ verb, tone }]);
  return choice !== undefined;
}

/** Returns the chosen one of several actions, each with a verb and a tone; undefined if the user goes back. */
export async function choose(question, explanation, choices) {
  const no = button("Go back", () => dialog.close());
  const others = choices.map(({ verb, tone }) => button(verb, () => dialog.close(verb), { tone }));
  const dialog = openDialog("question", question, explanation, h("div.actions", no, others));
  const answer = await answerOf(dialog);
  return choices.find(choice => choice.verb === answer);
}

/** Asks for a key or token. Returns an empty text if the user closes the dialog. */
export function askForToken({ wasRejected }) {
  const input = h("input", { type: "password", required: true, autocomplete: "off", pattern: " *[!-~]+ *" });
  const form = h("form", { onsubmit: submit },
    wasRejected && h("p.banner.bad", { role: "alert" }, "The service did not accept this key or token."),
    h("label", "Key or token", input),
    h("p.muted", "This browser tab keeps it until you sign out or close the tab."),
    h("div.actions", h("button.primary", "Sign in")));
  const dialog = openDialog("question.sign-in", "Sign in", form);
  return answerOf(dialog);

  function submit(event) {
    event.preventDefault();
    dialog.close(input.value.trim());
  }
}

function answerOf(dialog) {
  return new Promise(resolve => dialog.addEventListener("close", () => resolve(dialog.returnValue)));
}
