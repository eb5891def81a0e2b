/** Text as editors and shells save it. */

export function toUtf16(text: string, isLittleEndian = true): Uint8Array {
  const view = new DataView(new ArrayBuffer(2 * text.length));
  for (let i = 0; i < text.length; i++) view.setUint16(2 * i, text.charCodeAt(i), isLittleEndian);
  return new Uint8Array(view.buffer);
}

/** As Windows PowerShell writes it for `>`. */
export function toPowerShell(text: string): Uint8Array {
  return toUtf16(`\ufeff${text.replaceAll("\n", "\r\n")}`);
}

/** Returns `text` in each supported encoding, with each line ending. */
export function encodeEveryWay(text: string): [name: string, bytes: Uint8Array][] {
  return ["\n", "\r\n", "\r"].flatMap((ending) => {
    const saved = text.replaceAll("\n", ending);
    return Object.entries({
      "UTF-8": new TextEncoder().encode(saved),
      "UTF-8 with a mark": new TextEncoder().encode(`\ufeff${saved}`),
      "UTF-16LE": toUtf16(`\ufeff${saved}`),
      "UTF-16BE": toUtf16(`\ufeff${saved}`, false),
    }).map(([name, bytes]): [string, Uint8Array] => [`${name}, ${JSON.stringify(ending)}`, bytes]);
  });
}
