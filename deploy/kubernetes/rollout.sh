#!/bin/sh
# Replaces outdated pods, and waits until all pods are available. It is safe to interrupt and to run again.
# It only requests evictions, which Kubernetes refuses if they would exceed the disruption budget.
# Arguments are passed to kubectl, as in: sh rollout.sh --namespace shop
set -eu

SET='{.metadata.namespace},{.metadata.generation},{.status.observedGeneration},{.status.updateRevision},{.spec.replicas},{.status.updatedReplicas},{.status.availableReplicas}'
PODS='{range .items[*]}{.metadata.name},{.metadata.uid},{.status.conditions[?(@.type=="Ready")].status} {end}'
EVICTION='{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s"},"deleteOptions":{"preconditions":{"uid":"%s"}}}'

evict_one() {
  outdated=$(kubectl "$@" get pods --selector "app=quorlite,controller-revision-hash,controller-revision-hash!=$revision" --output "jsonpath=$PODS")
  for pod in $outdated; do
    IFS=, read -r name uid ready <<END
$pod
END
    # The budget does not wait for minReadySeconds.
    if [ "$ready" = True ] && [ "$available" != "$replicas" ]; then continue; fi
    # shellcheck disable=SC2059
    if reply=$(printf "$EVICTION" "$name" "$uid" | kubectl "$@" create --raw "/api/v1/namespaces/$namespace/pods/$name/eviction" -f - 2>&1); then
      echo "Replacing $name"
      return
    fi
    echo "$name: $reply" >&2
    case $reply in
      *TooManyRequests* | *Conflict* | *NotFound*) ;;
      *) exit 1 ;;
    esac
  done
}

# Without the budget, every eviction would be allowed.
kubectl "$@" get poddisruptionbudget quorlite >/dev/null

while true; do
  state=$(kubectl "$@" get statefulset quorlite --output "jsonpath=$SET")
  IFS=, read -r namespace generation observed revision replicas updated available <<END
$state
END
  if [ "$observed" = "$generation" ]; then
    echo "Of $replicas pods, ${updated:-0} are up to date and ${available:-0} are available"
    if [ "$updated" = "$replicas" ] && [ "$available" = "$replicas" ]; then exit 0; fi
    evict_one "$@"
  fi
  sleep 5
done
