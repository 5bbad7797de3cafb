// What pages do beyond showing themselves: follow the site, say when it cannot be reached, keep times true, and copy
// commands.
'use strict';

const quiet = 25_000; // milliseconds without a sign of life until the page says so
const stale = 13_000; // until it opens another stream; the controller sends a sign every 10 s
const build = document.querySelector('meta[name=build]').content;
const since = document.getElementById('end').dataset.revision; // changes before it are on the page
let heard = Date.now(), opened = 0, clock = '', stream, first = true, leaving = false, wait = 500;

function mark(text, state) {
  const live = document.getElementById('live');
  if (!live) return;
  live.className = 'live ' + state;
  if (live.textContent !== text) live.textContent = text;
}

function show() {
  if (leaving) {
    const gone = Math.round((Date.now() - heard) / 1000);
    mark(gone < 360 ? `The controller restarts, ${gone} s. This page comes back by itself.`
      : `The controller has been away since ${clock}. Look at its power and screen, or try: roost host list`, 'off');
  } else if (Date.now() - heard > quiet) {
    mark(`No connection since ${clock}. You see what was known then. Trying again; if this lasts, reload.`, 'off');
  } else if (clock) {
    mark('live ' + clock, 'on');
  }
}

function alive(time) {
  heard = Date.now();
  clock = time;
  leaving = false;
  show();
}

// typing reports whether a form holds what nobody has sent: text, or a choice.
function typing() {
  if (document.querySelector('form[data-draft]')) return true; // it was sent, but is not applied
  return [...document.querySelectorAll('main input[name], main textarea, main select')].some(f => {
    if (f.options) return f.selectedIndex !== Math.max(0, [...f.options].findIndex(o => o.defaultSelected));
    return f.type === 'checkbox' ? f.checked !== f.defaultChecked : f.value !== f.defaultValue;
  });
}

function refresh(kinds) {
  for (const panel of document.querySelectorAll('[data-kinds]')) {
    if (kinds.includes('all') || panel.dataset.kinds.split(' ').some(kind => kinds.includes(kind))) {
      htmx.trigger(panel, 'refresh');
    }
  }
}

function follow() {
  opened = Date.now();
  stream = new EventSource('/live?after=' + since);
  stream.addEventListener('hello', e => {
    const [served, time] = e.data.split(' ');
    const again = !first;
    first = false;
    wait = 500;
    alive(time);
    if (served !== build && sessionStorage.getItem('build') !== served && !typing()) {
      sessionStorage.setItem('build', served); // once, should another controller serve another build
      location.reload();
    } else if (again) { // what was missed is not known
      refresh(['all']);
    }
  });
  stream.addEventListener('alive', e => alive(e.data));
  stream.addEventListener('change', e => refresh(e.data.split(' ')));
  stream.addEventListener('moved', async () => {
    stream.close();
    if (await goOn()) setTimeout(follow, 500);
    else if (!typing()) location.reload();
  });
  stream.addEventListener('over', () => { stream.close(); if (!typing()) location.reload(); });
  stream.addEventListener('leaving', () => { leaving = true; heard = Date.now(); show(); });
  stream.onerror = () => {
    if (stream.readyState !== EventSource.CLOSED) return; // the browser tries again by itself
    setTimeout(follow, wait * (0.7 + 0.6 * Math.random()));
    wait = Math.min(2 * wait, 15_000);
  };
}

function span(seconds) {
  if (seconds < 60) return `${Math.max(0, Math.floor(seconds))} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 48 * 3600) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} days`;
}

// The browser's clock may be wrong: what counts is how long the page has stood.
function tick() {
  show();
  if (stream.readyState === EventSource.OPEN && Date.now() - Math.max(heard, opened) > stale) {
    stream.close(); // a controller that loses its power, or the floating address, closes no connection
    follow();
  }
  for (const time of document.querySelectorAll('time[data-ago], time[data-for]')) {
    const text = span((Date.now() + skew - Date.parse(time.dateTime)) / 1000);
    const next = 'ago' in time.dataset ? text + ' ago' : 'for ' + text;
    if (time.textContent !== next) time.textContent = next;
  }
}

function offerCopy(root) {
  if (!navigator.clipboard) return;
  for (const code of root.querySelectorAll('footer code, .cards code, .note code, .door pre code')) {
    if (code.nextElementSibling?.matches('.copy')) continue;
    const button = document.createElement('button');
    button.className = 'copy';
    button.type = 'button';
    button.textContent = 'Copy';
    button.setAttribute('aria-label', 'Copy ' + code.textContent);
    button.addEventListener('click', async () => {
      await navigator.clipboard.writeText(code.textContent);
      button.textContent = 'Copied';
      setTimeout(() => { button.textContent = 'Copy'; }, 2000);
    });
    code.after(button);
  }
}

const skew = Date.parse(document.querySelector('meta[name=now]').content) - Date.now();
offerCopy(document);
document.addEventListener('htmx:after:swap', () => offerCopy(document));
document.addEventListener('htmx:response:error', e => {
  if (e.detail.ctx.response.status !== 401 || stream.readyState === EventSource.CLOSED) return;
  stream.close(); // the next one says whether the session has ended, or the browser is in another network
  setTimeout(follow, wait);
});
document.addEventListener('click', e => {
  for (const menu of document.querySelectorAll('.menu[open]')) {
    if (!menu.contains(e.target)) menu.open = false;
  }
});
document.addEventListener('keydown', e => {
  if (e.key === 'Escape') document.querySelectorAll('.menu[open]').forEach(menu => { menu.open = false; });
});
addEventListener('pagehide', () => stream?.close());
addEventListener('pageshow', e => { if (e.persisted) location.reload(); });
setInterval(tick, 1000);
follow();
