// Refreshes what is marked with data-live, shows local time, copies ids. Every page works without it.
{
  // An emulator bills no reads.
  const pauseMs = document.body.className === 'emulator' ? 2000 : 5000;
  const kept = { zone: 'local', refresh: 'on', ...JSON.parse(localStorage.getItem('ptk') ?? '{}') };
  const keep = (name, value) => {
    kept[name] = value;
    localStorage.setItem('ptk', JSON.stringify(kept));
    tell();
  };

  const textIn = (date, timeZone) =>
    date.toLocaleString('sv', { timeZone, dateStyle: 'short', timeStyle: 'medium' }) + (timeZone ? ' UTC' : '');
  const showTimes = (root) => {
    for (const time of root.querySelectorAll('time')) {
      const date = new Date(time.dateTime);
      const [local, utc] = [textIn(date), textIn(date, 'UTC')];
      time.title = `${local} here\n${utc}`;
      if (!('near' in time.dataset)) time.textContent = kept.zone === 'utc' ? utc : local;
    }
  };

  // Makes `old` equal to `next`. What is the same is left alone: focus, open details and typed text stay.
  const mend = (old, next) => {
    if (old.nodeType !== next.nodeType || old.nodeName !== next.nodeName || old.id !== next.id) return old.replaceWith(next);
    if (old.nodeType !== 1) {
      if (old.data !== next.data) old.data = next.data;
      return;
    }
    for (const { name } of [...old.attributes]) if (name !== 'open' && !next.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    const fresh = [...next.childNodes];
    const ids = new Set(fresh.map(({ id }) => id));
    // A row that is gone goes, and the others stay as they are.
    for (const child of [...old.childNodes]) if (child.id && !ids.has(child.id)) child.remove();
    fresh.forEach((child, index) => {
      const there = old.childNodes[index];
      if (!there) old.append(child);
      else if (child.id && there.id !== child.id && !document.getElementById(child.id)) there.before(child);
      else mend(there, child);
    });
    while (old.childNodes.length > fresh.length) old.lastChild.remove();
  };

  let timer;
  // Who has pressed a button waits for what comes of it.
  let soon = document.querySelector('.outcome') ? 10 : 0;
  let isUnderWay = false;
  let movedAt = 0;
  const later = () => {
    clearTimeout(timer);
    timer = setTimeout(refresh, soon-- > 0 ? 1000 : pauseMs);
  };
  const refresh = async () => {
    if (isUnderWay || document.hidden || kept.refresh === 'off') return;
    isUnderWay = true;
    try {
      const response = await fetch(location.href);
      const page = new DOMParser().parseFromString(await response.text(), 'text/html');
      showTimes(page);
      // Nothing moves away under a pointer that is about to press it.
      const isAiming = performance.now() - movedAt < 1000 && document.querySelector('button:hover, summary:hover');
      if (response.ok && !isAiming)
        for (const live of document.querySelectorAll('[data-live]')) mend(live, page.getElementById(live.id) ?? live);
      document.body.classList.toggle('stale', !response.ok);
    } catch {
      document.body.classList.add('stale');
    }
    isUnderWay = false;
    later();
  };

  const tell = () => {
    for (const control of document.querySelectorAll('[data-keep]')) {
      const [name, off, on] = control.dataset.keep.split(' ');
      control.hidden = false;
      control.setAttribute('aria-pressed', kept[name] === on);
      control.onclick = () => keep(name, kept[name] === on ? off : on);
    }
    showTimes(document);
    later();
  };

  document.addEventListener('visibilitychange', refresh);
  document.addEventListener('pointermove', ({ timeStamp }) => {
    movedAt = timeStamp;
  });
  document.addEventListener('click', async ({ target }) => {
    if (!('copy' in target.dataset) || !getSelection().isCollapsed) return;
    await navigator.clipboard?.writeText(target.textContent);
    target.classList.add('copied');
    setTimeout(() => target.classList.remove('copied'), 1000);
  });
  tell();
}
