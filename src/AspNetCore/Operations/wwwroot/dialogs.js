import { button, h } from "./dom.js";

/** Opens a modal dialog. The browser keeps the focus inside it, closes it with Escape, and then restores the focus. */
export function openDialog(kind, title, ...content) {
  const dialog = h(`dialog.${kind}`, { "aria-label": title, onclose: () => dialog.remove() }, h("h2", title), content);
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** Asks for confirmation. The safe answer has the focus. */
export const confirmed = (question, consequence, verb, tone = "danger") => new Promise(resolve => {
  const dialog = openDialog("question", question, h("p", consequence),
    h("div.actions", button("Go back", () => dialog.close()), button(verb, () => dialog.close("yes"), { tone })));
  dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes"));
});

/** Asks for a key or token. Returns an empty text if the user closes the dialog. */
export const askForToken = wasRejected => new Promise(resolve => {
  const input = h("input", { type: "password", required: true, autocomplete: "off", pattern: " *[!-~]+ *" });
  const onsubmit = event => {
    event.preventDefault();
    dialog.close(input.value.trim());
  };
  const dialog = openDialog("question", "Sign in", h("form", { onsubmit },
    wasRejected && h("p.banner.bad", { role: "alert" }, "The service did not accept this key or token."),
    h("label", "Key or token", input), h("p.muted", "This browser tab keeps it until you sign out or close the tab."),
    h("div.actions", h("button.primary", "Sign in"))));
  dialog.addEventListener("close", () => resolve(dialog.returnValue));
});
