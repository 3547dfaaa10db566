<script>
  import { syncStatus } from '../../../../src/exports/svelte.ts';
  import { textOf } from './contract.ts';

  const status = syncStatus();
</script>

<p id="status">{textOf(status)}</p>
