const paths = {
  overview: 'M2.5 2.5h4.5v6H2.5zM9.5 2.5h4v3h-4zM9.5 8h4v5.5h-4zM2.5 11H7v2.5H2.5z',
  sandbox: 'M8 1.8l5.5 3v6.4L8 14.2l-5.5-3V4.8zM2.5 4.8L8 8l5.5-3.2M8 8v6.2',
  template: 'M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3',
  run: 'M4.5 2.5v8M4.5 10.5a1.7 1.7 0 100 3.4 1.7 1.7 0 000-3.4M11.5 2.5a1.7 1.7 0 100 3.4 1.7 1.7 0 000-3.4M11.5 6c0 3-3 3.5-6 5',
  host: 'M2.5 2.5h11v4.5h-11zM2.5 9h11v4.5h-11zM5 4.75h.1M5 11.25h.1',
  placement: 'M2 3h12L9.5 8.5v4l-3 1.5V8.5z',
  key: 'M5.5 7.5a3 3 0 100 6 3 3 0 000-6M7.7 8.3L13.5 2.5M11.5 4.5l2 2',
  search: 'M7 2.5a4.5 4.5 0 100 9 4.5 4.5 0 000-9M10.3 10.3l3.2 3.2',
  sun: 'M8 5.5a2.5 2.5 0 100 5 2.5 2.5 0 000-5M8 1.5v1.3M8 13.2v1.3M1.5 8h1.3M13.2 8h1.3M3.4 3.4l.9.9M11.7 11.7l.9.9M3.4 12.6l.9-.9M11.7 4.3l.9-.9',
  moon: 'M13.5 9.5a5.7 5.7 0 01-7-7 5.7 5.7 0 107 7z',
  logout: 'M6.5 2.5h-4v11h4M10.5 5l3 3-3 3M13.5 8H6',
  copy: 'M5.5 5.5h8v8h-8zM10.5 3.5v-1h-8v8h1',
  check: 'M3 8.5l3.3 3.3L13 4.5',
  close: 'M4 4l8 8M12 4l-8 8',
  plus: 'M8 3v10M3 8h10',
  alert: 'M8 2a6 6 0 100 12A6 6 0 008 2M8 5v3.5M8 11h.01',
  left: 'M10 3.5L5.5 8l4.5 4.5',
  right: 'M6 3.5L10.5 8 6 12.5',
  play: 'M4.5 3v10L13 8z',
  pause: 'M5.5 3v10M10.5 3v10',
  trash: 'M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.7 9h6.6l.7-9',
  download: 'M8 2.5v8M4.5 7L8 10.5 11.5 7M3 13.5h10',
  upload: 'M8 10.5v-8M4.5 6L8 2.5 11.5 6M3 13.5h10',
  external: 'M9.5 2.5h4v4M13.5 2.5L7.5 8.5M11.5 9.5v4h-9v-9h4',
  folder: 'M2 3.5h4l1.5 2H14v7.5H2z',
  file: 'M3.5 2h5.5l3.5 3.5V14h-9zM9 2v3.5h3.5',
  edit: 'M2.5 13.5l.7-3.2 7.8-7.8 2.5 2.5-7.8 7.8zM9.5 4l2.5 2.5',
  eye: 'M1.5 8S4 3.5 8 3.5 14.5 8 14.5 8 12 12.5 8 12.5 1.5 8 1.5 8M8 6.2a1.8 1.8 0 100 3.6 1.8 1.8 0 000-3.6',
  circle: 'M8 3a5 5 0 100 10A5 5 0 008 3',
  terminal: 'M3 4.5L6.5 8 3 11.5M8.5 12H13',
};

export type IconName = keyof typeof paths;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg className="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}
