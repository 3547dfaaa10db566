<script>
  import { getQuorlite, liveQuery } from '../../../../src/exports/svelte.ts';
  import { textOf } from './contract.ts';

  const { query, options, onRender } = $props();
  const provider = getQuorlite();
  const live = liveQuery(
    (client) => {
      const built = query();
      return typeof built === 'function' ? built(client) : built;
    },
    () => options?.() ?? {},
  );
  const text = $derived.by(() => {
    const current = { ...live };
    onRender?.(current);
    return textOf({ ...current, isOpen: provider.client !== null });
  });
</script>

<p id="rows">{text}</p>
