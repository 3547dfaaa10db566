export interface Job {
  campaign: string;
  name: string;
  args: string[];
  env?: Record<string, string>;
  docs?: string;
}

export function listJobs(options: { minutes: string; seeds: string }): Job[];
