/**
 * The settings of a queue and of a tenant. The client's checks, the JSON API's schema and parser, and the
 * CLI's flags and output all derive from the two tables here.
 *
 * @module
 */
import {
  MAX_QUEUE_DELAY_MS,
  type SettingChange,
  type Settings,
  type TenantLimits,
} from "../../packraft/mod.ts";
import { checkInteger, validateOptions } from "./validation.ts";

/** At most `max` jobs start in any period of `windowMs`. */
export interface RateLimit {
  /** The number of starts, including retries. */
  readonly max: number;
  /** The length of the period, up to 366 days. */
  readonly windowMs: number;
}

/** The settings of a queue, which hold for all of its workers together. */
export interface QueueSettings {
  /** The most jobs that are claimed at a time, or null for no limit, which is the default. */
  readonly concurrency: number | null;
  /**
   * The most jobs of one group that are claimed at a time. With 1, the default, a job that waits for a retry
   * or has failed also holds its group back.
   */
  readonly groupConcurrency: number;
  /** The limit on how fast jobs start, or null for none, which is the default. */
  readonly rateLimit: RateLimit | null;
  /**
   * How long a failed job is kept, or null for until it is retried or deleted. That is the default, except in
   * Deno KV's queue, where it is 14 days.
   */
  readonly failedRetentionMs: number | null;
  /**
   * The `concurrency` of each tenant that has none of its own, or null for no limit, which is the default.
   */
  readonly tenantConcurrency: number | null;
  /** The same for a tenant's `rateLimit`. */
  readonly tenantRateLimit: RateLimit | null;
  /** The same for a tenant's `maxJobs`. */
  readonly tenantMaxJobs: number | null;
  /** Whether the queue is paused. */
  readonly isPaused: boolean;
}

/**
 * The settings that are in effect for a tenant: its own, or else those that its queue has for each tenant.
 */
export interface TenantSettings {
  /** The most of its jobs that are claimed at a time, or null for no limit. */
  readonly concurrency: number | null;
  /** The limit on how fast its jobs start, or null for none. */
  readonly rateLimit: RateLimit | null;
  /** The most jobs that it has, in all states together, or null for no limit. */
  readonly maxJobs: number | null;
  /** Whether the tenant itself is paused. */
  readonly isPaused: boolean;
}

/**
 * The argument of `tenant.configure()`. A setting that is left out stays as it is, and null restores the one
 * that the queue has for each tenant.
 */
export type TenantConfiguration = {
  readonly [Name in Exclude<keyof TenantSettings, "isPaused">]?: TenantSettings[Name] | undefined;
};

/**
 * The argument of `queue.configure()`. A setting that is left out stays as it is, and null restores its
 * default.
 */
export type QueueConfiguration = {
  readonly [Name in Exclude<keyof QueueSettings, "isPaused">]?: QueueSettings[Name] | null | undefined;
};

export type SettingValue = number | RateLimit | null;
type StoredName = Exclude<keyof Settings, "isPaused">;

/** The declaration of a setting. Each of its numbers is an integer from 1 up, and is stored as 0 if unset. */
export type Setting =
  & {
    /** A phrase for the CLI's help and the OpenAPI document. */
    readonly description: string;
    /** The highest value, or the highest `max` of a rate limit. */
    readonly max: number;
    /** The stored field with that number. */
    readonly field: StoredName;
    /** What null means, for display. Without it, a setting that is null is not shown. */
    readonly whenNull?: string;
  }
  & (
    | { readonly unit: "jobs" | "ms" }
    | { readonly unit: "rate"; readonly windowField: StoredName; readonly maxWindowMs: number }
  );

const MAX_COUNT = 1_000_000_000;

function count(field: StoredName, description: string): Setting {
  return { unit: "jobs", max: MAX_COUNT, field, description };
}

function rate(field: StoredName, windowField: StoredName, description: string): Setting {
  return { unit: "rate", max: MAX_COUNT, maxWindowMs: MAX_QUEUE_DELAY_MS, field, windowField, description };
}

/** Marks a setting as a limit that is off by default. */
function optional(setting: Setting): Setting {
  return { ...setting, description: `${setting.description} (default: no limit)`, whenNull: "no limit" };
}

/** Changes are encoded in this order. Keep it, because an idempotent retry must have the same bytes. */
export const QUEUE_SETTINGS: Readonly<Record<keyof QueueConfiguration, Setting>> = {
  concurrency: optional(count("concurrency", "the most jobs that run at a time")),
  groupConcurrency: count("groupConcurrency", "the concurrency of each group (default: 1)"),
  failedRetentionMs: {
    unit: "ms",
    max: 3_155_760_000_000, // 100 years
    field: "failedRetentionMs",
    description: "delete jobs that failed this long ago (default: never, or 14 days for Deno KV)",
    whenNull: "until retried or deleted",
  },
  rateLimit: optional(rate("rateMax", "rateWindowMs", "the most jobs that start in any period")),
  tenantConcurrency: count("tenantConcurrency", "each tenant's default concurrency"),
  tenantRateLimit: rate("tenantRateMax", "tenantRateWindowMs", "each tenant's default rate limit"),
  tenantMaxJobs: count("tenantMaxJobs", "each tenant's default for the most jobs that it has"),
};

/** A tenant stores its own settings in the fields in which its queue stores their defaults. */
export const TENANT_SETTINGS: Readonly<Record<keyof TenantConfiguration, Setting>> = {
  concurrency: optional(count("tenantConcurrency", "the most jobs of the tenant that run at a time")),
  rateLimit: optional(rate("tenantRateMax", "tenantRateWindowMs", "the most starts in any period")),
  maxJobs: optional(count("tenantMaxJobs", "the most jobs that the tenant has, in all states")),
};

/** @throws RequestError if a setting is unknown or invalid */
export function encodeConfiguration(configuration: QueueConfiguration): SettingChange[] {
  return encodeChanges(configuration, QUEUE_SETTINGS);
}

/** @throws RequestError if a setting is unknown or invalid */
export function encodeTenantConfiguration(configuration: TenantConfiguration): SettingChange[] {
  return encodeChanges(configuration, TENANT_SETTINGS);
}

function encodeChanges(
  configuration: Readonly<Record<string, SettingValue | undefined>>,
  settings: Readonly<Record<string, Setting>>,
): SettingChange[] {
  const names = Object.fromEntries(Object.keys(settings).map((name) => [name, "any"] as const));
  // An absent argument is an error, like any other that is not an object.
  validateOptions(configuration ?? null, names);
  return Object.entries(settings).flatMap(([name, setting]) => {
    const value = configuration[name];
    if (value === undefined) return [];
    if (setting.unit !== "rate") {
      if (value !== null) checkInteger(name, value as number, 1, setting.max);
      return [{ name: setting.field, value: value as number | null ?? 0 }];
    }
    const limit = value as RateLimit | null;
    if (limit !== null) {
      validateOptions(limit, { max: "any", windowMs: "any" }, name);
      checkInteger(`${name}.max`, limit.max, 1, setting.max);
      checkInteger(`${name}.windowMs`, limit.windowMs, 1, setting.maxWindowMs);
    }
    const { max = 0, windowMs = 0 } = limit ?? {};
    return [{ name: setting.field, value: max }, { name: setting.windowField, value: windowMs }];
  });
}

export function decodeSettings(stored: Settings): QueueSettings {
  return { ...decodeValues(stored, QUEUE_SETTINGS), isPaused: stored.isPaused } as QueueSettings;
}

export function decodeTenantSettings(limits: TenantLimits, isPaused: boolean): TenantSettings {
  return { ...decodeValues(limits, TENANT_SETTINGS), isPaused } as TenantSettings;
}

function decodeValues(stored: Partial<Settings>, settings: Readonly<Record<string, Setting>>): object {
  const decode = (setting: Setting) => {
    const value = stored[setting.field] || null;
    return value && setting.unit === "rate" ? { max: value, windowMs: stored[setting.windowField] } : value;
  };
  return Object.fromEntries(Object.entries(settings).map(([name, setting]) => [name, decode(setting)]));
}
