/**
 * The subset of WebRTC's types in use. This code is checked against the worker library, which lacks
 * them.
 */
import type { Channel } from './rtc-link.ts';

/** `RTCSessionDescription`. */
export interface Description {
  readonly type: string;
  readonly sdp: string;
}

export interface NamedChannel extends Channel {
  readonly label: string;
}

/** `RTCPeerConnection`. */
export interface Connection {
  readonly connectionState: string;
  readonly localDescription: Description | null;
  readonly remoteDescription: Description | null;
  onicecandidate: ((event: { readonly candidate: unknown }) => void) | null;
  onconnectionstatechange: (() => void) | null;
  ondatachannel: ((event: { readonly channel: NamedChannel }) => void) | null;
  createDataChannel(label: string): NamedChannel;
  setLocalDescription(): Promise<void>;
  setRemoteDescription(description: Description): Promise<void>;
  addIceCandidate(candidate: unknown): Promise<void>;
  close(): void;
}

export type ConnectionConstructor = new (configuration: object) => Connection;

/** Returns undefined where WebRTC is unavailable. */
export function findRtc(): ConnectionConstructor | undefined {
  return (globalThis as { RTCPeerConnection?: ConnectionConstructor }).RTCPeerConnection;
}
