// Keeps users signed in: warns before the session expires, and moves it when the browser changes networks.
'use strict';

// moveSession proves that this browser is the one that signed in, despite its new address. Only pages of this
// console can read the token.
async function moveSession() {
  try {
    const home = localStorage.getItem('home');
    return home !== null && (await fetch('/move', { method: 'POST', body: new URLSearchParams({ home }) })).ok;
  } catch {
    return false; // no connection, or storage is disabled
  }
}

{
  const meta = name => document.querySelector(`meta[name=${name}]`)?.content;
  const store = (name, value) => { try { localStorage.setItem(name, value); } catch { /* the user must then sign in again */ } };
  const moved = document.getElementById('moved');
  const ending = document.getElementById('ending');
  if (meta('home')) store('home', meta('home'));

  if (moved && Date.now() - (sessionStorage.getItem('moved') ?? 0) > 10_000) { // prevents a reload loop
    sessionStorage.setItem('moved', Date.now());
    moveSession().then(ok => { if (ok) moved.dataset.then === 'back' ? history.back() : location.reload(); });
  }

  if (ending) {
    const ahead = Date.parse(meta('now')) - Date.now(); // the browser's clock may be wrong
    let ends = Date.parse(meta('ends'));
    const update = () => { ending.hidden = ends - ahead - Date.now() > 120_000; };
    update();
    setInterval(update, 1000);
    addEventListener('storage', e => { if (e.key === 'ends') { ends = Date.parse(e.newValue); update(); } }); // extended in another tab
    ending.querySelector('form').addEventListener('submit', async e => {
      e.preventDefault(); // preserves unsubmitted input
      const ask = () => fetch('/stay', { method: 'POST', headers: { Accept: 'text/plain' } }).catch(() => null);
      let answer = await ask();
      if (answer?.status === 401 && await moveSession()) answer = await ask();
      if (!answer) {
        ending.querySelector('button').textContent = 'No connection. Try again';
        return;
      }
      if (!answer.ok) {
        e.target.submit(); // the response shows the error
        return;
      }
      const until = await answer.text();
      store('ends', until);
      ends = Date.parse(until);
      update();
    });
  }
}
