// Reloads the status and the content of a hub's page, and shows whether they are current.
'use strict';

{
  const status = document.getElementById('status'), live = document.getElementById('live');
  let updated;
  const mark = current => {
    if (current) updated = Date.now();
    const clock = status.dataset.clock;
    live.className = current ? 'live on' : 'live off';
    live.textContent = current ? 'live ' + clock
      : `No update since ${clock}. This page may be outdated. Retrying; reload if this persists.`;
  };
  const refresh = () => {
    if (Date.now() - updated > 25_000) mark(false); // a request hangs, or the tab was hidden
    if (!document.hidden) htmx.trigger(status, 'refresh');
  };

  if (status?.hasAttribute('hx-get')) {
    mark(true);
    document.addEventListener('htmx:finally:request', e => {
      mark(e.detail.ctx.status === 'swapped' && e.detail.ctx.response.status === 200);
    });
    document.addEventListener('visibilitychange', refresh);
    setInterval(refresh, 5000);
  }
}
