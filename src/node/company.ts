/**
 * What a node needs that is not alone or not new: it deals with peers and members, and runs operations of modules. Pages load it when one of
 * that is about to happen, and otherwise after their first answers.
 */

export { enforceReadScope, Modules, refuseCalls } from '../state-machine/modules.ts';
export { MembershipManager } from './members/membership-manager.ts';
export { Company } from './peers/company.ts';
export { ModuleReads } from './reads/module-reads.ts';
export { Pacer } from './replica/pacer.ts';
