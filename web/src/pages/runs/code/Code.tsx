import { useMemo } from 'react';
import { reveal } from '../../../lib/reveal';
import './code.css';
import { piecesOf, useColors, type Piece } from './colors';

const draw = (pieces: Piece[]) =>
  pieces.map(({ text, className }, i) =>
    className ? (
      <span key={i} className={className}>
        {text}
      </span>
    ) : (
      text
    ),
  );

/** Untrusted text, with its hidden characters spelled out and highlighted. */
export function Revealed({ text }: { text: string }) {
  const revealed = reveal(text);
  return revealed === text ? text : draw(piecesOf(revealed));
}

/** A block of untrusted code, in its language's colors. */
export function Code({ text, language = '' }: { text: string; language?: string }) {
  const texts = useMemo(() => [reveal(text)], [text]);
  const colors = useColors(language, texts);
  return <pre>{draw(piecesOf(texts[0] ?? '', colors?.[0]))}</pre>;
}
