/** The kinds of text that have a color. A text's colors are one index into this list for each of its UTF-16 units. */
export const kinds = ['plain', 'keyword', 'string', 'number', 'name', 'comment', 'hidden'] as const;

export interface ColorRequest {
  /** A language's name, or the extension of its files. */
  language: string;
  texts: string[];
}

/** The colors of each text, or none for an unknown language. */
export type Colors = Uint8Array[];
