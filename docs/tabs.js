// Shows neighbouring <details> blocks, one for each language, as tabs. All pages remember the choice of the reader.
'use strict';

const STORED_LANGUAGE = 'holdfast-language';

/** @param {Element} block */
function languageOf(block) {
  return block.querySelector('summary')?.textContent ?? '';
}

/** @param {string | null} language */
function show(language) {
  for (const group of document.querySelectorAll('.languages')) {
    const blocks = [...group.querySelectorAll('details')];
    const chosen = blocks.find((block) => languageOf(block) === language) ?? blocks[0];
    for (const block of blocks) block.open = block === chosen;
    for (const tab of group.querySelectorAll('.tabs > button')) {
      tab.setAttribute('aria-pressed', String(tab.textContent === languageOf(chosen)));
    }
  }
}

/** @param {string} language */
function createTab(language) {
  const tab = document.createElement('button');
  tab.textContent = language;
  tab.addEventListener('click', () => {
    // The examples above change their height, but the tab has to stay under the pointer.
    const top = tab.getBoundingClientRect().top;
    show(language);
    window.scrollBy(0, tab.getBoundingClientRect().top - top);
    localStorage.setItem(STORED_LANGUAGE, language);
  });
  return tab;
}

// The first block of each example is open.
for (const first of document.querySelectorAll('main details[open]')) {
  const blocks = [first];
  for (let next = first.nextElementSibling; next?.matches('details:not([open])'); next = next.nextElementSibling) {
    blocks.push(next);
  }
  const tabs = document.createElement('div');
  tabs.className = 'tabs';
  tabs.append(...blocks.map(languageOf).map(createTab));
  const group = document.createElement('div');
  group.className = 'languages';
  first.before(group);
  group.append(tabs, ...blocks);
}
show(localStorage.getItem(STORED_LANGUAGE));
