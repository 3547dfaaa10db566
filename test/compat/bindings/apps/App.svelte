<script>
  import { setQuorlite } from '../../../../src/exports/svelte.ts';
  import Rows from './Rows.svelte';
  import Status from './Status.svelte';

  const { source, first } = $props();
  let current = $state.raw(first);
  setQuorlite(source);

  export function setProps(next) {
    current = next;
  }
</script>

{#if !current.hidden}<Rows {...current} />{/if}
{#if current.showsStatus}<Status />{/if}
