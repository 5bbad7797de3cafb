// The cursor of graphs. It shows the values of one step in all charts, under the pointer or by the arrow keys.
'use strict';

{
  let shown = null; // the charts with a cursor, and its step

  // A value without a unit has that of the one before.
  const valueAt = (series, step) => {
    const cells = series.split(',', step + 1).map(cell => cell.split(' '));
    return cells[step][0] && cells[step][0] + ' ' + cells.findLast(cell => cell[1])[1];
  };

  const lines = (charts, chart, step) => {
    const [time, ...marks] = charts.dataset.times.split('\n')[step].split('\t');
    const values = [...chart.querySelectorAll('[data-means]')].flatMap(({ dataset: { title, means, peaks } }) => {
      const mean = valueAt(means, step), peak = valueAt(peaks, step);
      return mean ? `${title} ${mean}${peak === mean ? '' : ', peak ' + peak}`.trim() : [];
    });
    return [time, ...(values.length ? values : ['Not measured']), ...marks];
  };

  const show = (charts, step) => {
    for (const cursor of document.querySelectorAll('.cursor')) cursor.replaceChildren();
    shown = charts?.isConnected ? { charts, step } : null;
    for (const chart of shown?.charts.querySelectorAll('.chart') ?? []) {
      const range = chart.querySelector('input'), cursor = chart.querySelector('.cursor');
      const box = document.createElement('div'), text = lines(charts, chart, step);
      for (const line of text) box.appendChild(document.createElement('p')).textContent = line;
      range.value = step;
      range.setAttribute('aria-valuetext', text.join('; '));
      cursor.append(box);
      const width = range.offsetWidth, x = width * (step + 0.5) / (+range.max + 1);
      cursor.style.left = x + 'px';
      box.style.left = (x + 8 + box.offsetWidth <= width ? 8 : Math.max(-8 - box.offsetWidth, -x - 48)) + 'px';
    }
  };

  const followKeys = () => {
    const range = document.querySelector('.plot input:focus');
    show(range?.closest('.charts'), +range?.value);
  };
  const followPointer = e => {
    const range = e.target.closest?.('.plot')?.querySelector('input');
    if (!range) return shown && followKeys();
    const { left, width } = range.getBoundingClientRect();
    const step = Math.floor((e.clientX - left) / width * (+range.max + 1));
    show(range.closest('.charts'), Math.max(0, Math.min(+range.max, step)));
  };

  for (const type of ['pointermove', 'click']) document.addEventListener(type, followPointer);
  for (const type of ['input', 'focusin', 'focusout']) document.addEventListener(type, followKeys);
  for (const type of ['htmx:after:swap', 'resize']) addEventListener(type, () => shown && show(shown.charts, shown.step));
}
