import { Link, useLocation } from 'wouter';
import { useSession } from '../api';
import { Icon, type IconName } from '../components';
import { Logo } from './Logo';

const sections: { label: string; href: string; icon: IconName; operator?: boolean }[] = [
  { label: 'Overview', href: '/', icon: 'overview' },
  { label: 'Sandboxes', href: '/sandboxes', icon: 'sandbox' },
  { label: 'Templates', href: '/templates', icon: 'template' },
  { label: 'Runs', href: '/runs', icon: 'run' },
  { label: 'Hosts', href: '/hosts', icon: 'host', operator: true },
  { label: 'Placement', href: '/placement', icon: 'placement', operator: true },
  { label: 'Access', href: '/access', icon: 'key' },
];

export function Sidebar() {
  const [location] = useLocation();
  const { isOperator, version } = useSession();
  const section = `/${location.split('/')[1] ?? ''}`;
  return (
    <nav className="sidebar" aria-label="Main">
      <Logo />
      {sections
        .filter(({ operator }) => isOperator || !operator)
        .map(({ label, href, icon }) => (
          <Link key={href} href={href} aria-current={href === section ? 'page' : undefined}>
            <Icon name={icon} />
            {label}
          </Link>
        ))}
      <p className="about muted small">
        <span className="truncate">{version}</span>
        <a href={`${import.meta.env.BASE_URL}licenses.txt`}>Licenses</a>
      </p>
    </nav>
  );
}
