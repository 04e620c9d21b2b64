import { Redirect, useParams } from 'wouter';
import { useSession } from '../../api';
import { PageHeader, Tabs } from '../../components';
import { Audit } from './Audit';
import { Keys } from './Keys';
import { Secrets } from './Secrets';
import { Tenants } from './Tenants';
import { Usage } from './Usage';
import './access.css';

const sections = [
  { name: 'keys', label: 'Keys', View: Keys, operator: true },
  { name: 'tenants', label: 'Tenants and quotas', View: Tenants, operator: true },
  { name: 'secrets', label: 'Secrets', View: Secrets, operator: false },
  { name: 'usage', label: 'Usage', View: Usage, operator: false },
  { name: 'audit', label: 'Audit', View: Audit, operator: false },
];

export default function AccessPage() {
  const { tab } = useParams<{ tab?: string }>();
  const { isOperator } = useSession();
  const allowed = sections.filter(({ operator }) => isOperator || !operator);
  const section = allowed.find(({ name }) => name === tab);
  if (!section) return <Redirect to={isOperator ? '/access/keys' : '/access/usage'} replace />;
  return (
    <>
      <PageHeader title="Access" />
      <Tabs label="Access" tabs={allowed.map(({ name, label }) => ({ label, href: `/access/${name}` }))} />
      <section.View />
    </>
  );
}
