import { useEffect, useEffectEvent, useRef, useState } from 'react';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { formatNumber } from '../lib/format';
import { cssColor, useTheme } from '../lib/theme';

export interface Series {
  label: string;
  /** One for each time. Null leaves a gap. */
  values: (number | null)[];
  /** A variable of tokens.css. By default, --chart-1 and so on. */
  color?: string;
}

interface TimeChartProps {
  label: string;
  /** Unix seconds, ascending. */
  times: number[];
  series: Series[];
  format?: (value: number) => string;
  /** The top of the axis, such as a limit. Larger values still fit. */
  max?: number;
  /** Puts the ticks at whole numbers, or at powers of two for bytes. */
  ticks?: 'integer' | 'binary';
  bars?: boolean;
  height?: number;
}

const increments = {
  integer: Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat(),
  binary: Array.from({ length: 50 }, (_, power) => 2 ** power),
};

const colorOf = (series: Series, index: number) => series.color ?? `--chart-${(index % 3) + 1}`;
const clock = (time: number, seconds: boolean) =>
  new Date(time * 1000).toLocaleTimeString([], { hour: '2-digit', minute: '2-digit', second: seconds ? '2-digit' : undefined, hourCycle: 'h23' });

function options({ series, format = formatNumber, max = 0, ticks, bars }: TimeChartProps): Omit<uPlot.Options, 'width' | 'height'> {
  const axis = { stroke: cssColor('--muted'), font: `11px ${cssColor('--font')}`, ticks: { show: false } };
  return {
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    padding: [8, 16, 0, 0],
    scales: { y: { range: (_, __, highest) => [0, Math.max(max, highest * 1.1) || 1] } },
    axes: [
      { ...axis, size: 28, space: 80, grid: { show: false }, values: (_, times, __, ___, step) => times.map((time) => clock(time, step < 60)) },
      {
        ...axis,
        size: 64,
        incrs: ticks && increments[ticks],
        grid: { stroke: cssColor('--border'), width: 1 },
        values: (_, values) => values.map((value) => format(value)),
      },
    ],
    series: [
      {},
      ...series.map((each, index): uPlot.Series => {
        const color = cssColor(colorOf(each, index));
        if (bars) return { fill: color, width: 0, paths: uPlot.paths.bars?.({ size: [0.7, 24] }), points: { show: false } };
        // A value between two gaps has no line, so it gets a point.
        const isolated = (plot: uPlot) =>
          [...(plot.data[index + 1] ?? [])].flatMap((value, at, all) => (value != null && all[at - 1] == null && all[at + 1] == null ? [at] : []));
        return {
          stroke: color,
          width: 1.5,
          fill: index === 0 ? `${color}1a` : undefined,
          points: { show: false, filter: isolated, size: 6, fill: color },
        };
      }),
    ],
  };
}

/** Lines or bars over time. The legend shows the values under the pointer, or else the latest. */
export function TimeChart(props: TimeChartProps) {
  const { label, times, series, format = formatNumber, height = 160, max, bars } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const [pointed, setPointed] = useState<number>();
  const theme = useTheme();
  const names = series.map((each) => each.label).join();

  const create = useEffectEvent((element: HTMLElement) => {
    const hooks = { setCursor: [(chart: uPlot) => setPointed(chart.cursor.idx ?? undefined)] };
    return new uPlot({ ...options(props), width: element.clientWidth, height, hooks }, [times, ...series.map((each) => each.values)], element);
  });
  useEffect(() => {
    const element = container.current;
    if (!element) return;
    const chart = (plot.current = create(element));
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [theme, names, height, max, bars]);
  useEffect(() => plot.current?.setData([times, ...series.map((each) => each.values)]), [times, series]);

  const time = pointed === undefined ? undefined : times[pointed];
  return (
    <div className="chart">
      <div ref={container} role="img" aria-label={label} style={{ height }} />
      <div className="legend">
        {series.map((each, index) => {
          const value = pointed === undefined ? each.values.findLast((candidate) => candidate !== null) : each.values[pointed];
          return (
            <span key={each.label}>
              <i style={{ background: `var(${colorOf(each, index)})` }} />
              {each.label} <b>{value == null ? '–' : format(value)}</b>
            </span>
          );
        })}
        <span>{time === undefined ? 'Latest' : clock(time, true)}</span>
      </div>
    </div>
  );
}
