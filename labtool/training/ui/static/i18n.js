// Labels in the chosen language. The English text is the key.
let labels = new Map();
export let language = "en";

export async function setLanguage(code) {
  labels = new Map(code === "ru" ? Object.entries(await (await fetch("ru.json")).json()) : []);
  language = document.documentElement.lang = code;
}

/** Translates a label and fills in its {placeholders}. */
export function t(text, values = {}) {
  return (labels.get(text) ?? text).replace(/\{(\w+)\}/g, (all, name) => values[name] ?? all);
}
