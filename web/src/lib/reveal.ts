// Controls other than tabs and line ends, and characters that are invisible or reorder text.
// The joiners and selectors of emoji are left alone.
const hidden =
  /(?![\t\n]|\r\n|(?<=[\p{Extended_Pictographic}\p{Emoji_Modifier}]\ufe0f?)\u200d|(?<=\p{Extended_Pictographic})\ufe0f)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu;

/** Spells out the characters that would hide or reorder part of a text, as in <U+202E>. */
export const reveal = (text: string) =>
  text.replace(hidden, (character) => `<U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}>`);

/** Matches what `reveal` writes. */
export const markers = /<U\+[0-9A-F]{4,6}>/g;

/** Removes a terminal's color codes from a command's output. Any other control sequence stays, for `reveal` to show. */
// eslint-disable-next-line no-control-regex
export const withoutColors = (text: string) => text.replace(/\x1b\[[\d;]*m/g, '');
