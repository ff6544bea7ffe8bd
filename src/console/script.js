// Refreshes the regions marked with data-live, shows local time, and copies ids. Every page also
// works without this script.
{
  const { body } = document;
  // Refresh more often on an emulator, which bills no reads.
  const pauseMs = body.className === 'emulator' ? 2000 : 5000;
  const kept = { zone: 'local', refresh: 'on', ...JSON.parse(localStorage.getItem('ptk') ?? '{}') };
  const all = (root, selector) => [...root.querySelectorAll(selector)];

  const localZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const zone = () => (kept.zone === 'utc' ? 'UTC' : localZone);
  // A time has its offset, such as `+01:00`, which the console's fields and the CLI accept.
  const textIn = (date, timeZone) => {
    const offset = date
      .toLocaleString('en', { timeZone, timeZoneName: 'longOffset' })
      .split('GMT')[1];
    const time = date.toLocaleString('sv', { timeZone, dateStyle: 'short', timeStyle: 'medium' });
    return `${time} ${offset && offset !== '+00:00' ? offset : 'UTC'}`;
  };
  const showTimes = (root) => {
    for (const time of all(root, 'time')) {
      const date = new Date(time.dateTime);
      time.title = `${textIn(date, localZone)} (${localZone})\n${textIn(date, 'UTC')}`;
      if (!('near' in time.dataset)) time.textContent = textIn(date, zone());
    }
    for (const name of all(root, '[data-zone]')) name.textContent = zone();
  };
  body.addEventListener('formdata', ({ target, formData }) => {
    if (all(target, '[data-zone]')[0]) formData.set('zone', zone());
  });

  // An action's result is shown once, so a reload, a refresh and Back ask for the plain page.
  const address = new URL(location.href);
  if (address.searchParams.has('result')) {
    address.searchParams.delete('result');
    history.replaceState(null, '', address.pathname + address.search);
  }
  // A page that the browser has kept would show its result or confirmation again.
  addEventListener('pageshow', ({ persisted }) => persisted && location.reload());

  // `node.id` would be wrong for a form, because a field named "id" shadows that property.
  const idOf = (node) => node.getAttribute?.('id');
  // A node's identity across refreshes. A link or form with a new target counts as a new element,
  // so a refresh never changes what a control does. The field "form" is a nonce, and is ignored.
  const keyOf = (node) =>
    JSON.stringify([
      node.nodeName,
      idOf(node),
      node.getAttribute?.('href'),
      node.nodeName === 'FORM' &&
        all(node, '[type=hidden]:not([name=form])').map((input) => input.value),
    ]);

  // Makes `old` equal to `next` and keeps the nodes that both have, with their focus, open state
  // and typed text.
  const patch = (old, next) => {
    if (old.nodeType !== 1) {
      if (old.data !== next.data) old.data = next.data;
      return;
    }
    // A field's value may be the input of a refused form.
    const own = old.matches('input:not([type=hidden])') ? 'value' : 'open';
    for (const { name } of [...old.attributes])
      if (name !== own && !next.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of next.attributes) if (name !== own) old.setAttribute(name, value);
    const keys = [...next.childNodes].map(keyOf);
    for (const child of [...old.childNodes]) if (!keys.includes(keyOf(child))) child.remove();
    const left = [...old.childNodes];
    for (const [at, child] of [...next.childNodes].entries()) {
      const index = left.findIndex((node) => keyOf(node) === keys[at]);
      const isKept =
        index >= 0 && (idOf(child) || left.slice(0, index).every((node) => node.nodeType !== 1));
      if (!isKept) old.insertBefore(child.cloneNode(true), left[0]);
      else {
        for (const gone of left.splice(0, index)) gone.remove();
        patch(left.shift(), child);
      }
    }
    for (const gone of left) gone.remove();
  };
  const update = (root, page) => {
    for (const live of all(root, '[data-live]'))
      patch(live, page.getElementById(idOf(live)) ?? live.cloneNode(true));
  };

  const controlsIn = (root) => all(root, 'a,button,summary,input');
  // Whether the update would move or remove a control that has the pointer or the focus. The update
  // is tried on a copy of the page.
  const disturbs = (page) => {
    const controls = controlsIn(body);
    const used = controls.filter((control) =>
      control.matches(':hover,:focus-visible,button:focus'),
    );
    if (!used[0]) return false;
    const copy = body.cloneNode(true);
    const twins = controlsIn(copy);
    update(copy, page);
    body.after(copy);
    const box = (node) => node.getBoundingClientRect();
    const isMoved = used.some((control) => {
      const twin = twins[controls.indexOf(control)];
      return (
        !twin.isConnected ||
        Math.hypot(
          box(twin).x - box(control).x,
          box(twin).y - box(copy).y - box(control).y + box(body).y,
        ) > 1
      );
    });
    copy.remove();
    return isMoved;
  };

  let timer;
  // After an action, the next ten refreshes come sooner, to show the action's effect.
  let soon = all(body, '.outcome').length * 10;
  let isBusy = false;
  const later = () => {
    clearTimeout(timer);
    timer = setTimeout(refresh, soon-- > 0 ? 1000 : pauseMs);
  };
  const refresh = async () => {
    if (isBusy || document.hidden || kept.refresh === 'off' || all(body, '.question')[0]) return;
    isBusy = true;
    try {
      const response = await fetch(location.href);
      const page = new DOMParser().parseFromString(await response.text(), 'text/html');
      showTimes(page);
      if (response.ok)
        document.getElementById('unread')?.replaceWith(...all(page, 'main > :not(#warnings)'));
      if (response.ok && !body.classList.toggle('held', disturbs(page))) update(body, page);
      body.classList.toggle('stale', !response.ok);
    } catch {
      body.classList.add('stale');
    }
    isBusy = false;
    later();
  };

  const showKept = () => {
    for (const control of all(body, '[data-keep]')) {
      const [name, off, on] = control.dataset.keep.split(' ');
      control.hidden = false;
      control.setAttribute('aria-pressed', kept[name] === on);
      control.onclick = () => {
        kept[name] = kept[name] === on ? off : on;
        localStorage.setItem('ptk', JSON.stringify(kept));
        showKept();
      };
    }
    showTimes(body);
    later();
  };

  document.onvisibilitychange = refresh;
  body.onclick = async ({ target }) => {
    if (!('copy' in target.dataset) || !getSelection().isCollapsed) return;
    await navigator.clipboard?.writeText(target.textContent);
    target.classList.add('copied');
    setTimeout(() => target.classList.remove('copied'), 1000);
  };
  showKept();
}
