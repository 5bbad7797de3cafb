// Keys of one letter. The Help page can switch them off.
'use strict';

{
  const places = {
    s: '/', h: '/hosts', v: '/services', a: '/alarms', e: '/events', u: '/updates', c: '/configuration',
  };
  const typing = 'input:not([type=checkbox]), textarea, select';
  let going = 0; // when g was pressed

  const find = () => {
    const field = document.getElementById('q');
    if (!field) {
      location.href = '/hosts#q';
      return;
    }
    field.focus();
    field.select();
  };
  const wanted = () => {
    try { return localStorage.getItem('keys') !== 'off'; } catch { return true; } // a browser that keeps nothing
  };

  document.addEventListener('keydown', e => {
    if (e.ctrlKey || e.metaKey || e.altKey || e.target.closest?.(typing) || !wanted()) return;
    const place = Date.now() - going < 2000 ? places[e.key] : undefined;
    going = e.key === 'g' ? Date.now() : 0;
    if (place) location.href = place;
    else if (e.key === '/') find();
    else if (e.key === '?') location.href = '/help';
    else if (e.key === 'c') document.querySelector('footer .copy')?.click();
    else return;
    e.preventDefault();
  });
  if (location.hash === '#q') find();

  const choice = document.getElementById('keys');
  if (choice) {
    choice.closest('p').hidden = false;
    choice.checked = wanted();
    choice.addEventListener('change', () => {
      try { localStorage.setItem('keys', choice.checked ? 'on' : 'off'); } catch { choice.checked = true; }
    });
  }
}
