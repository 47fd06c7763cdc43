// Formatting of texts from the server, which are written to appear in the middle of a sentence.

// Capitalize a sentence, unless it starts with a name such as "gke-1" or "nvidia.com/gpu".
export function capitalize(text) {
  const startsWithName = /^\S*[-./\d]|^\S+ (is|are|and) /.test(text) && !/^nodes /.test(text);
  return startsWithName ? text : text.charAt(0).toUpperCase() + text.slice(1);
}
