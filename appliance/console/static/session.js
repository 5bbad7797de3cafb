// Keeps people signed in: it warns before their session ends, and lets a browser go on that has changed its network.
'use strict';

// goOn shows that this browser is the one that signed in, though it has another address. Only pages of this console can
// read what it shows.
async function goOn() {
  try {
    const home = localStorage.getItem('home');
    return home !== null && (await fetch('/move', { method: 'POST', body: new URLSearchParams({ home }) })).ok;
  } catch {
    return false; // no connection, or a browser that keeps nothing
  }
}

{
  const said = name => document.querySelector(`meta[name=${name}]`)?.content;
  const store = (name, value) => { try { localStorage.setItem(name, value); } catch { /* then it signs in again */ } };
  const moved = document.getElementById('moved');
  const ending = document.getElementById('ending');
  if (said('home')) store('home', said('home'));

  if (moved && Date.now() - (sessionStorage.getItem('moved') ?? 0) > 10_000) { // else it would load itself for ever
    sessionStorage.setItem('moved', Date.now());
    goOn().then(ok => { if (ok) moved.dataset.then === 'back' ? history.back() : location.reload(); });
  }

  if (ending) {
    const ahead = Date.parse(said('now')) - Date.now(); // the browser's clock may be wrong
    let ends = Date.parse(said('ends'));
    const look = () => { ending.hidden = ends - ahead - Date.now() > 120_000; };
    look();
    setInterval(look, 1000);
    addEventListener('storage', e => { if (e.key === 'ends') { ends = Date.parse(e.newValue); look(); } }); // of another tab
    ending.querySelector('form').addEventListener('submit', async e => {
      e.preventDefault(); // what is typed into the page stays
      const ask = () => fetch('/stay', { method: 'POST', headers: { Accept: 'text/plain' } }).catch(() => null);
      let answer = await ask();
      if (answer?.status === 401 && await goOn()) answer = await ask();
      if (!answer) {
        ending.querySelector('button').textContent = 'No connection. Try again';
        return;
      }
      if (!answer.ok) {
        e.target.submit(); // the answer says why
        return;
      }
      const until = await answer.text();
      store('ends', until);
      ends = Date.parse(until);
      look();
    });
  }
}
