// Single-key shortcuts. The Help page can disable them.
'use strict';

{
  const links = [...document.querySelectorAll('nav a[data-key]')];
  const pages = Object.fromEntries(links.map(a => [a.dataset.key, a.href]));
  const typing = 'input:not([type=checkbox]), textarea, select, canvas';
  let prefixAt = 0; // time when g was pressed

  const find = id => {
    const field = document.getElementById(id) ?? document.querySelector('#q, #search');
    if (!field) return; // an operator of single VMs has no search
    if (!field.offsetWidth) location.href = '/search'; // a narrow window has only a link
    field.focus();
    field.select();
  };
  const enabled = () => {
    try { return localStorage.getItem('keys') !== 'off'; } catch { return true; } // storage is disabled
  };

  document.addEventListener('keydown', e => {
    if (e.ctrlKey || e.metaKey || e.altKey || e.target.closest?.(typing) || !enabled()) return;
    const page = Date.now() - prefixAt < 2000 ? pages[e.key] : undefined;
    prefixAt = e.key === 'g' ? Date.now() : 0;
    if (page) location.href = page;
    else if (e.key === '/') find('q');
    else if (e.key === 's') find('search');
    else if (e.key === '?') location.href = '/help';
    else if (e.key === 'c') document.querySelector('footer .copy')?.click();
    else return;
    e.preventDefault();
  });
  document.querySelector('.search')?.addEventListener('keydown', e => {
    const stops = [...e.currentTarget.querySelectorAll('input, #found a')];
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (e.key === 'Escape') e.target.blur();
    if (!step) return;
    stops[stops.indexOf(e.target) + step]?.focus();
    e.preventDefault();
  });

  const choice = document.getElementById('keys');
  if (choice) {
    choice.closest('p').hidden = false;
    choice.checked = enabled();
    choice.addEventListener('change', () => {
      try { localStorage.setItem('keys', choice.checked ? 'on' : 'off'); } catch { choice.checked = true; }
    });
  }
}
